{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ringhold.name" . }}
  {{- include "ringhold.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "ringhold.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: clients
        {{- if .Values.redis.enabled }}
        - port: resp
        {{- end }}
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: { ringhold-clients: 'true' }
        {{- with .Values.networkPolicy.extraClients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports:
        - port: clients
      from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
          podSelector:
            matchLabels: { app.kubernetes.io/name: prometheus }
        - namespaceSelector:
            matchLabels: { ringhold-metrics: 'true' }
          podSelector:
            matchLabels: { app.kubernetes.io/name: prometheus }
    - ports:
        - port: peers
      from:
        - podSelector:
            matchLabels: {{- include "ringhold.nodeLabels" . | nindent 14 }}
{{- end }}
