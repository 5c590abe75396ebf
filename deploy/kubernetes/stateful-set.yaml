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
  # When scaling down, remove one pod at a time, because each key has two copies.
  podManagementPolicy: OrderedReady
  template:
    metadata:
      labels: *labels
    spec:
      # This covers the preStop pause (5 s) and a graceful shutdown: a handover of up to 10 minutes, plus 8 s.
      terminationGracePeriodSeconds: 620
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # OpenShift assigns the user itself, so remove this line there.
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
      # On hosts without a zone label, the scheduler ignores both constraints above, and only this rule spreads the pods.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: *selector
      containers:
        - name: node
          image: ringhold-node
          imagePullPolicy: IfNotPresent
          env:
            - name: RINGHOLD_SEEDS
              value: ringhold-peers:7101
            # The node derives its memory for entries from the limit below; see docs/configuration.md#memory.
            - name: RINGHOLD_MEMORY
              value: auto
            - name: RINGHOLD_SECRET_FILE
              value: /run/secrets/ringhold/secret
            - name: RINGHOLD_TOKENS
              value: /run/secrets/ringhold-tokens/tokens
            # Spreads copies over zones. The value is empty before Kubernetes 1.35, which adds the zone label to pods.
            - name: RINGHOLD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # Without a zone, copies are spread over machines. In a cluster with one zone, remove RINGHOLD_ZONE.
            - name: RINGHOLD_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: RINGHOLD_RESP_PORT
              value: '7201'
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # A node accepts names under `svc` and `cluster.local` by itself. These shorter forms must be listed.
            - name: RINGHOLD_ALLOWED_HOSTS
              value: ringhold.$(POD_NAMESPACE),$(POD_NAME).ringhold-peers,$(POD_NAME).ringhold-peers.$(POD_NAMESPACE)
          volumeMounts:
            - name: secret
              mountPath: /run/secrets/ringhold
              readOnly: true
            - name: tokens
              mountPath: /run/secrets/ringhold-tokens
              readOnly: true
          ports:
            - name: clients
              containerPort: 7001
            - name: peers
              containerPort: 7101
            - name: resp
              containerPort: 7201
          resources:
            requests:
              cpu: 250m
              memory: 416Mi
            limits:
              memory: 416Mi
          # Keeps the ports open until the Service has stopped sending new connections to this pod.
          lifecycle:
            preStop:
              exec:
                command: [sleep, '5']
          # The startup probe allows three minutes, in case the machine is busy.
          # Probes use the peer port, so that they do not queue behind client connections. They stay in plaintext
          # with TLS, because the kubelet has no client certificate.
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
          # A new pod is ready when it has its copies, so a rollout waits for them. Only this probe may use /readyz,
          # because the other two would restart a pod during a long fill.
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
        - name: tokens
          secret:
            secretName: ringhold-tokens
