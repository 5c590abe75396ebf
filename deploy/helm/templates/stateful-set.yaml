{{- /* deploy/kubernetes/stateful-set.yaml explains the affinity, the probes, the preStop pause and the variables. */ -}}
{{- $name := include "ringhold.name" . }}
{{- $hosts := list (print $name ".$(POD_NAMESPACE)") (print "$(POD_NAME)." $name "-peers") (print "$(POD_NAME)." $name "-peers.$(POD_NAMESPACE)") }}
{{- $hasSeparateCa := or (.Values.tls.ca).existingSecret (.Values.tls.ca).existingConfigMap }}
{{- $annotations := dict "ringhold/must-match" (include "ringhold.mustMatch" .) }}
{{- /* Unless nodes require client certificates, they start only with an access token file. */ -}}
{{- $hasTokensFile := or .Values.accessTokens.enabled .Values.tls.optional (not .Values.tls.mutual) }}
{{- if and $hasTokensFile (not .Values.accessTokens.enabled) }}
  {{- $_ := set $annotations "ringhold/tokens" "anonymous admin" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "ringhold.metadataWith" (list . (dict "annotations" (dict "ringhold/chart-path" (dir .Template.BasePath)))) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "ringhold.nodeLabels" . | nindent 6 }}
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.nodes }}
  # When scaling down, remove one pod at a time, so that each can hand over its entries.
  podManagementPolicy: OrderedReady
  {{- with .Values.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  template:
    metadata: {{- include "ringhold.podMetadata" (list . "node" $annotations) | nindent 6 }}
    spec:
      # This covers the preStop pause (5 s), the longest handover, and the rest of a graceful shutdown (8 s).
      terminationGracePeriodSeconds: {{ add 20 (div (int (dig "RINGHOLD_LEAVE_TIMEOUT_MS" 600000 .Values.env)) 1000) }}
      {{- include "ringhold.pod" (list . (include "ringhold.nodeAffinity" .)) | nindent 6 }}
      topologySpreadConstraints:
        {{- range list (list "topology.kubernetes.io/zone" .Values.spread.zones) (list "kubernetes.io/hostname" .Values.spread.hosts) }}
        {{- if ne (last .) "none" }}
        - topologyKey: {{ first . }}
          maxSkew: 1
          whenUnsatisfiable: {{ eq (last .) "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "ringhold.nodeLabels" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      containers:
        - name: node
          {{- include "ringhold.container" . | nindent 10 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- if ne (toString .Values.spread.copies) "hosts" }}
            - name: RINGHOLD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            - name: RINGHOLD_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: RINGHOLD_FLEET
              value: {{ include "ringhold.fleet" . | quote }}
            - name: RINGHOLD_COPIES
              value: {{ int .Values.copies | quote }}
            - name: RINGHOLD_SEEDS
              value: {{ $name }}-peers:7101
            - name: RINGHOLD_SECRET_FILE
              value: /run/secrets/ringhold/{{ include "ringhold.secretKey" . }}
            - name: RINGHOLD_CACHES
              value: /etc/ringhold/caches.json
            - name: RINGHOLD_ALLOWED_HOSTS
              value: {{ concat $hosts (.Values.allowedHosts | default list) | join "," | quote }}
            {{- if .Values.redis.enabled }}
            - name: RINGHOLD_RESP_PORT
              value: '7201'
            {{- end }}
            {{- if $hasTokensFile }}
            - name: RINGHOLD_TOKENS
              value: /run/secrets/ringhold-tokens/tokens
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - name: RINGHOLD_TLS_CERT
              value: /run/secrets/ringhold-tls/tls.crt
            - name: RINGHOLD_TLS_KEY
              value: /run/secrets/ringhold-tls/tls.key
            - name: RINGHOLD_TLS_CA
              value: /run/secrets/ringhold-{{ if $hasSeparateCa }}ca{{ else }}tls{{ end }}/{{ (include "ringhold.ca" . | fromJson).key }}
            # These two are for the CLI in `kubectl exec`, which must reach each pod by a name in the certificate.
            - name: RINGHOLD_NODES
              value: https://$(POD_NAME).{{ $name }}-peers.$(POD_NAMESPACE).svc:7001
            - name: RINGHOLD_ADDRESS_MAP
              value: https://{name}.{{ $name }}-peers.$(POD_NAMESPACE).svc:7001
            {{- end }}
            {{- if .Values.tls.mutual }}
            - name: RINGHOLD_TLS_MUTUAL
              value: '1'
            {{- end }}
            {{- if .Values.tls.optional }}
            - name: RINGHOLD_TLS_OPTIONAL
              value: '1'
            {{- end }}
            {{- range $variable, $value := .Values.env }}
            - name: {{ $variable }}
              value: {{ include "ringhold.string" $value | quote }}
            {{- end }}
          volumeMounts:
            - { name: secret, mountPath: /run/secrets/ringhold, readOnly: true }
            - { name: caches, mountPath: /etc/ringhold, readOnly: true }
            {{- if .Values.tls.existingSecret }}
            - { name: tls, mountPath: /run/secrets/ringhold-tls, readOnly: true }
            {{- end }}
            {{- if $hasTokensFile }}
            - { name: tokens, mountPath: /run/secrets/ringhold-tokens, readOnly: true }
            {{- end }}
            {{- if $hasSeparateCa }}
            - { name: tls-ca, mountPath: /run/secrets/ringhold-ca, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: clients, containerPort: 7001 }
            - { name: peers, containerPort: 7101 }
            {{- if .Values.redis.enabled }}
            - { name: resp, containerPort: 7201 }
            {{- end }}
          resources:
            requests:
              cpu: {{ include "ringhold.string" .Values.cpu | quote }}
              memory: {{ .Values.memory }}
            limits:
              memory: {{ .Values.memory }}
              {{- with .Values.cpuLimit }}
              cpu: {{ include "ringhold.string" . | quote }}
              {{- end }}
          lifecycle:
            preStop:
              exec:
                command: [sleep, '5']
          startupProbe:
            httpGet: { path: /livez, port: peers }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 180
          livenessProbe:
            httpGet: { path: /livez, port: peers }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: peers }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 2
      volumes:
        - name: secret
          secret:
            secretName: {{ include "ringhold.secretName" . | quote }}
        - name: caches
          configMap:
            name: {{ $name }}-caches
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- if .Values.accessTokens.enabled }}
        # Nodes get only the hashes, and not the access tokens in the same Secret.
        - name: tokens
          secret:
            secretName: {{ include "ringhold.tokensName" . | quote }}
            items: [{ key: tokens, path: tokens }]
        {{- else if $hasTokensFile }}
        # This file is part of the pod, so an upgrade or a rollback cannot remove it from a node that still needs it.
        - name: tokens
          downwardAPI:
            items: [{ path: tokens, fieldRef: { fieldPath: "metadata.annotations['ringhold/tokens']" } }]
        {{- end }}
        {{- if $hasSeparateCa }}
        {{- include "ringhold.caVolume" . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
