apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringhold
  labels: &labels
    app.kubernetes.io/name: ringhold
spec:
  selector: &selector
    matchLabels: *labels
  serviceName: ringhold-peers
  replicas: 3
  # When the fleet shrinks its pods leave one after the other: each key has two copies.
  podManagementPolicy: OrderedReady
  template:
    metadata:
      labels: *labels
    spec:
      # Leaving in good order takes a node up to RINGHOLD_LEAVE_TIMEOUT_MS (10 s) and 8 s more.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: *selector
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: *selector
      containers:
        - name: node
          image: ringhold-node
          imagePullPolicy: IfNotPresent
          env:
            - name: RINGHOLD_SEEDS
              value: ringhold-peers:7101
            - name: RINGHOLD_MEMORY
              value: 128MiB
            - name: RINGHOLD_SECRET_FILE
              value: /run/secrets/ringhold/secret
            # Copies lie in different zones. Clusters that do not put the zone on their pods (before 1.35) leave it empty.
            - name: RINGHOLD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
          volumeMounts:
            - name: secret
              mountPath: /run/secrets/ringhold
              readOnly: true
          ports:
            - name: clients
              containerPort: 7001
            - name: peers
              containerPort: 7101
          resources:
            requests:
              cpu: 250m
              memory: 320Mi
            limits:
              memory: 320Mi
          # A node has three minutes to start on a machine that is busy; then it has to answer.
          # At the port for peers no probe waits behind the connections of clients.
          startupProbe:
            httpGet:
              path: /livez
              port: peers
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 180
          livenessProbe:
            httpGet:
              path: /livez
              port: peers
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: peers
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
      volumes:
        - name: secret
          secret:
            secretName: ringhold
