{{/*
The name of the StatefulSet and its Service, and the prefix of all other names. A Service's name must begin with a
letter and have no dots, and a StatefulSet with more than 52 characters cannot create pods. If the name has to be
changed to fit, a hash keeps it unique.
*/}}
{{- define "ringhold.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-ringhold") (contains "ringhold" .Release.Name) -}}
{{- if regexMatch "^[a-z][a-z0-9-]{0,51}$" $name -}}
{{- $name -}}
{{- else -}}
{{- regexReplaceAll "^[0-9]" $name "r${0}" | replace "." "-" | trunc 43 }}-{{ sha256sum .Release.Name | trunc 8 -}}
{{- end -}}
{{- end }}

{{/* The labels of the nodes' pods. The name is not `ringhold`, which the Services of deploy/kubernetes select. */}}
{{- define "ringhold.nodeLabels" -}}
app.kubernetes.io/name: ringhold-node
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "ringhold.consoleLabels" -}}
app.kubernetes.io/name: ringhold-console
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{/* The namespace and labels of every object. Pods do not get them, because a new chart version would restart them. */}}
{{- define "ringhold.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  app.kubernetes.io/name: ringhold
  app.kubernetes.io/instance: {{ quote .Release.Name }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Prints a value as a string. Helm reads numbers as floats, and would print 3600000 as 3.6e+06. */}}
{{- define "ringhold.string" -}}
{{- ternary . (toJson .) (kindIs "string" .) -}}
{{- end }}

{{/* Prints a CPU quantity, such as 250m or 2, as a number of cores. */}}
{{- define "ringhold.cores" -}}
{{- $text := include "ringhold.string" . -}}
{{- divf (trimSuffix "m" $text) (hasSuffix "m" $text | ternary 1000 1) -}}
{{- end }}

{{- define "ringhold.fleet" -}}
{{- .Values.fleet | default (include "ringhold.name" .) -}}
{{- end }}

{{- define "ringhold.secretName" -}}
{{- .Values.secret.existingSecret | default (print (include "ringhold.name" .) "-secret") -}}
{{- end }}

{{- define "ringhold.tokensName" -}}
{{- .Values.accessTokens.existingSecret | default (print (include "ringhold.name" .) "-tokens") -}}
{{- end }}

{{/* Prints `off`, `optional` or `required`. */}}
{{- define "ringhold.tls" -}}
{{- if not .Values.tls.existingSecret }}off{{ else if .Values.tls.optional }}optional{{ else }}required{{ end -}}
{{- end }}

{{/* The name by which clients reach the fleet, and which its certificate must have. */}}
{{- define "ringhold.host" -}}
{{- include "ringhold.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The names of the caches that have groupByHashTag, in alphabetical order. */}}
{{- define "ringhold.groupingCaches" -}}
{{- $names := list -}}
{{- range $name, $settings := .Values.caches -}}
{{- if ($settings).groupByHashTag }}{{ $names = append $names $name }}{{ end -}}
{{- end -}}
{{- join "," $names -}}
{{- end }}

{{/* The parts of a pod's spec that the nodes and the console share. */}}
{{- define "ringhold.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.podSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with $value }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The parts of a container that the nodes and the console share. */}}
{{- define "ringhold.container" -}}
image: {{ print .Values.image.repository ":" (include "ringhold.string" (.Values.image.tag | default .Chart.AppVersion)) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The metadata of the resources for Prometheus, with the labels by which it selects them. */}}
{{- define "ringhold.prometheusMetadata" -}}
{{- $own := dict "name" (include "ringhold.name" .) "labels" (.Values.prometheus.labels | default dict) -}}
{{- merge (include "ringhold.metadata" . | fromYaml) $own | toYaml -}}
{{- end }}
