{{/* These templates read the cluster. They find nothing under `helm template`, `helm lint` and Argo CD. */}}

{{/* Prints the settings of this release's running nodes, as a JSON list. */}}
{{- define "ringhold.runningNodes" -}}
{{- $nodes := list -}}
{{- $labels := include "ringhold.nodeLabels" . | fromYaml -}}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items -}}
  {{- $isOwn := deepEqual $labels (pick (.metadata.labels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance") -}}
  {{- if and $isOwn (eq (.status).phase "Running") (not .metadata.deletionTimestamp) -}}
    {{- $node := dig "annotations" "ringhold/must-match" "{}" .metadata | fromJson -}}
    {{- $_ := set $node "pod" .metadata.name -}}
    {{- range .spec.volumes -}}
      {{- if .secret }}{{ $_ := set $node (print .name "Volume") .secret.secretName }}{{ end -}}
    {{- end -}}
    {{- $nodes = append $nodes $node -}}
  {{- end -}}
{{- end -}}
{{- toJson $nodes -}}
{{- end }}

{{/* The settings on which nodes must agree, as JSON. Each pod records them in an annotation. */}}
{{- define "ringhold.mustMatch" -}}
{{- toJson (dict
  "fleet" (include "ringhold.fleet" .)
  "copies" (include "ringhold.string" .Values.copies)
  "groupByHashTag" (include "ringhold.groupingCaches" .)
  "tls" (include "ringhold.tls" .)
) -}}
{{- end }}

{{/* Takes a list of the root context, a Secret's name and a key. Prints the key's value, or nothing if it is missing. */}}
{{- define "ringhold.stored" -}}
{{- lookup "v1" "Secret" (first .).Release.Namespace (index . 1) | dig "data" (last .) "" | b64dec -}}
{{- end }}

{{/* Takes a list of the root context and a Secret's name. Prints the fleet secrets in it, as a JSON list. */}}
{{- define "ringhold.secretsIn" -}}
{{- $text := regexReplaceAll "(?m)(^|\\s)#.*" (include "ringhold.stored" (append . "secret")) "" -}}
{{- regexFindAll "[^\\s,]+" $text -1 | default list | toJson -}}
{{- end }}

{{/* Takes the same list. Prints the Secret's CA certificates, regardless of their order and their line breaks. */}}
{{- define "ringhold.authoritiesIn" -}}
{{- $text := regexReplaceAll "\\s" (include "ringhold.stored" (append . "ca.crt")) "" -}}
{{- regexFindAll "BEGINCERTIFICATE-+[^-]+" $text -1 | uniq | sortAlpha | join "," -}}
{{- end }}

{{/*
Makes a generated Secret immutable if the chart cannot read the cluster. The next rendering has other random values.
Kubernetes then rejects them, which is better than replacing the credentials of a running fleet.
*/}}
{{- define "ringhold.immutableIfOffline" -}}
{{- if not (lookup "v1" "Pod" .Release.Namespace "") }}
# This Secret was generated without access to the cluster. To apply the chart more than once in this way, set
# secret.existingSecret and accessTokens.existingSecret.
immutable: true
{{- end }}
{{- end }}
