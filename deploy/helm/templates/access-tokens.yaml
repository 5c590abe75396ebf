{{- if and .Values.accessTokens.enabled (not .Values.accessTokens.existingSecret) }}
{{- $name := include "ringhold.tokensName" . }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $clients := deepCopy (.Values.accessTokens.clients | default dict) }}
{{- if and .Values.prometheus.podMonitor (not $clients.prometheus) }}
  {{- $_ := set $clients "prometheus" "none" }}
{{- end }}
{{- if $clients.tokens }}
  {{- fail "accessTokens.clients has the name tokens, which is the key of the nodes' file; choose another name" }}
{{- end }}
{{- $data := dict }}
{{- $file := "" }}
{{- range $client, $permissions := $clients }}
  {{- if and $permissions (eq $client "anonymous") }}
    {{- $file = printf "%sanonymous %s\n" $file $permissions }}
  {{- else if $permissions }}
    {{- $token := get $stored $client | b64dec | default (print "rh_" (randAlphaNum 43)) }}
    {{- $_ := set $data $client (b64enc $token) }}
    {{- $file = printf "%s%s sha256:%s %s\n" $file $client (sha256sum $token) $permissions }}
  {{- end }}
{{- end }}
{{- if not $file }}
  {{- fail "accessTokens.clients is empty, which would lock out every client; add one, such as app: write" }}
{{- end }}
# The key `tokens` is the nodes' file of hashes. Every other key is the access token of one client.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "ringhold.metadata" . | nindent 2 }}
data: {{- set $data "tokens" (b64enc $file) | toYaml | nindent 2 }}
{{- include "ringhold.immutableIfOffline" . }}
{{- end }}
