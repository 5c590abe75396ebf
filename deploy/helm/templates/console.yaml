{{- if .Values.console.enabled }}
{{- $name := include "ringhold.name" . }}
# The console listens only on the pod's loopback address, which `kubectl port-forward` reaches. So it has no Service.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-console
  {{- include "ringhold.metadata" . | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "ringhold.consoleLabels" . | nindent 6 }}
  replicas: 1
  template:
    metadata:
      labels: {{- merge (include "ringhold.consoleLabels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "ringhold.pod" . | nindent 6 }}
      containers:
        - name: console
          {{- include "ringhold.container" . | nindent 10 }}
          command: [ringhold, console, --port, '7070']
          resources: {{- toYaml .Values.console.resources | nindent 12 }}
          startupProbe:
            exec:
              command: [bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/7070']
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 90
          env:
            - name: RINGHOLD_NODES
              value: http{{ if .Values.tls.existingSecret }}s{{ end }}://{{ include "ringhold.host" . }}:7001
            {{- if .Values.tls.existingSecret }}
            - name: RINGHOLD_TLS_CA
              value: /run/secrets/ringhold-tls/ca.crt
            - name: RINGHOLD_ADDRESS_MAP
              value: https://{name}.{{ $name }}-peers.{{ .Release.Namespace }}.svc:7001
            {{- if .Values.tls.mutual }}
            - name: RINGHOLD_TLS_CERT
              value: /run/secrets/ringhold-tls/tls.crt
            - name: RINGHOLD_TLS_KEY
              value: /run/secrets/ringhold-tls/tls.key
            {{- end }}
          volumeMounts:
            - { name: tls, mountPath: /run/secrets/ringhold-tls, readOnly: true }
      volumes:
        - name: tls
          secret:
            secretName: {{ quote .Values.tls.existingSecret }}
            {{- if not .Values.tls.mutual }}
            items: [{ key: ca.crt, path: ca.crt }]
            {{- end }}
            {{- end }}
{{- end }}
