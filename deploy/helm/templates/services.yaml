{{- $name := include "ringhold.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "ringhold.metadata" . | nindent 2 }}
spec:
  selector: {{- include "ringhold.nodeLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 7001, targetPort: clients }
    {{- if .Values.redis.enabled }}
    - { name: resp, port: 7201, targetPort: resp }
    {{- end }}
---
# Nodes discover each other through this service. It includes pods that are not ready, because a node becomes ready
# only after it has found the others.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  {{- include "ringhold.metadata" . | nindent 2 }}
spec:
  selector: {{- include "ringhold.nodeLabels" . | nindent 4 }}
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - { name: peers, port: 7101, targetPort: peers }
{{- if .Values.redis.service.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-redis
  {{- include "ringhold.metadata" . | nindent 2 }}
  {{- with .Values.redis.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.redis.service.type }}
  selector: {{- include "ringhold.nodeLabels" . | nindent 4 }}
  ports:
    - { name: resp, port: {{ int .Values.redis.service.port }}, targetPort: resp }
{{- end }}
