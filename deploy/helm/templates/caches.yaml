{{- $caches := dict }}
{{- $shares := 0.0 }}
{{- range $cache, $given := .Values.caches }}
  {{- $settings := dict }}
  {{- range $setting, $value := $given }}
    {{- /* `--set` passes a fraction as a string, and null removes a setting. */ -}}
    {{- if $value }}{{ $_ := set $settings $setting (include "ringhold.string" $value | mustFromJson) }}{{ end }}
  {{- end }}
  {{- if $settings }}{{ $_ := set $caches $cache $settings }}{{ end }}
  {{- $shares = addf $shares ($settings.memoryShare | default 0) }}
{{- end }}
{{- if gt $shares 0.9 }}
  {{- fail (printf "the memoryShare settings in caches add up to %v, but may be at most 0.9" $shares) }}
{{- end }}
# Nodes reload this file. It exists even if it is empty, so that the first setting restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ringhold.name" . }}-caches
  {{- include "ringhold.metadata" . | nindent 2 }}
data:
  caches.json: {{ toJson $caches | quote }}
