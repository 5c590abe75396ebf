{{- /* deploy/kubernetes/services.yaml explains the ports and their appProtocol. */ -}}
{{- $name := include "ringhold.name" . }}
{{- $service := .Values.service | default dict }}
{{- $protocol := $service.appProtocol | default "tcp" | quote }}
{{- /* A gateway may refuse `tcp`, which would break an existing HTTPRoute. See "Gateways" in README.md. */}}
{{- $mayHaveGateway := or .Values.allowedHosts (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1") }}
{{- $apis := .Capabilities.APIVersions }}
{{- $hasIstio := or ($apis.Has "networking.istio.io/v1") ($apis.Has "networking.istio.io/v1beta1") ($apis.Has "networking.istio.io/v1alpha3") }}
{{- $isDeclared := or $service.appProtocol (and $hasIstio (not $mayHaveGateway)) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "ringhold.metadataWith" (list . $service) | nindent 2 }}
spec:
  {{- with $service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- include "ringhold.nodeLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 7001, targetPort: clients{{ if $isDeclared }}, appProtocol: {{ $protocol }}{{ end }} }
    {{- if .Values.redis.enabled }}
    - { name: resp, port: 7201, targetPort: resp, appProtocol: tcp }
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
    - { name: peers, port: 7101, targetPort: peers, appProtocol: tcp }
    - { name: pod-clients, port: 7001, targetPort: clients, appProtocol: tcp }
    {{- if .Values.redis.enabled }}
    - { name: pod-resp, port: 7201, targetPort: resp, appProtocol: tcp }
    {{- end }}
{{- if .Values.redis.service.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-redis
  {{- include "ringhold.metadataWith" (list . .Values.redis.service) | nindent 2 }}
spec:
  {{- with $service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  type: {{ .Values.redis.service.type }}
  selector: {{- include "ringhold.nodeLabels" . | nindent 4 }}
  ports:
    - { name: resp, port: {{ int .Values.redis.service.port }}, targetPort: resp, appProtocol: tcp }
{{- end }}
