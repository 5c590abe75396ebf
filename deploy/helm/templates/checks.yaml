{{- /* This file renders nothing. It refuses the mistakes that values.schema.json cannot describe. */ -}}

{{- $units := dict "M" 1e6 "G" 1e9 "Mi" 1048576 "Gi" 1073741824 }}
{{- $bytes := mulf (regexFind "^[0-9.]+" .Values.memory) (get $units (regexFind "[MG]i?$" .Values.memory)) }}
{{- if lt $bytes (mulf 256 $units.Mi) }}
  {{- fail (printf "memory is %s, but a node needs at least 256Mi" .Values.memory) }}
{{- end }}

{{- /* The formula is that of docs/configuration.md. A node takes M and G as decimal, and MB and GB as binary. */ -}}
{{- $size := .Values.env.RINGHOLD_MEMORY }}
{{- if ne $size "auto" }}
  {{- $unit := regexReplaceAll "[IB]+$" (regexFind "[A-Z]+$" (upper $size)) "i" }}
  {{- $needed := addf (mulf 1.15 (regexFind "^[0-9.]+" $size) (get $units $unit)) (mulf 224 $units.Mi) }}
  {{- if lt $bytes $needed }}
    {{- fail (printf "env.RINGHOLD_MEMORY is %s, which needs a container of at least %dMi, but memory is %s; raise memory, and leave RINGHOLD_MEMORY at auto unless nodes have many connections" $size (divf $needed $units.Mi | ceil | int) .Values.memory) }}
  {{- end }}
{{- end }}

{{- if and .Values.cpuLimit (lt (include "ringhold.cores" .Values.cpuLimit | float64) (include "ringhold.cores" .Values.cpu | float64)) }}
  {{- fail (printf "cpuLimit is %v, which is below the request of %v; raise cpuLimit or lower cpu" .Values.cpuLimit .Values.cpu) }}
{{- end }}

{{- if and (or .Values.tls.mutual .Values.tls.optional) (not .Values.tls.existingSecret) }}
  {{- fail "tls.mutual and tls.optional need a certificate; set tls.existingSecret" }}
{{- end }}

{{- if and .Values.redis.service.enabled (not .Values.redis.enabled) }}
  {{- fail "redis.service.enabled needs the Redis port; set redis.enabled to true" }}
{{- end }}

{{- range list .Values.secret.existingSecret .Values.accessTokens.existingSecret | compact }}
  {{- $labels := lookup "v1" "Secret" $.Release.Namespace . | dig "metadata" "labels" dict }}
  {{- if and (hasPrefix "ringhold-" (get $labels "helm.sh/chart")) (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
    {{- fail (printf "existingSecret is %s, which this release generated and the upgrade would delete; copy its data to a Secret with another name" .) }}
  {{- end }}
{{- end }}

{{- /* The remaining checks compare the values with each running node, so they also cover an unfinished rollout. */ -}}
{{- $wanted := include "ringhold.mustMatch" . | fromJson }}
{{- range $node := include "ringhold.runningNodes" . | fromJsonArray }}
  {{- $split := printf "This upgrade would split the fleet, because the pod %s runs with" $node.pod }}
  {{- $restart := "Undo the change, or back up the fleet, upgrade to nodes=0 with the old values, and then apply the change." }}

  {{- range list "fleet" "copies" }}
    {{- if ne (get $node .) (get $wanted .) }}
      {{- fail (printf "%s %s=%s, and the new value is %s. %s" $split . (get $node .) (get $wanted .) $restart) }}
    {{- end }}
  {{- end }}

  {{- if ne $node.groupByHashTag $wanted.groupByHashTag }}
    {{- fail (printf "%s groupByHashTag in the caches [%s], and the new values have it in [%s]. %s The Redis databases 16 to 31 group by hash tag without this setting." $split $node.groupByHashTag $wanted.groupByHashTag $restart) }}
  {{- end }}

  {{- if and (ne $node.tls $wanted.tls) (not (has "optional" (list $node.tls $wanted.tls))) }}
    {{- fail (printf "%s TLS %s, and the new values have TLS %s. First upgrade with tls.existingSecret and tls.optional=true, and wait until all pods are replaced." $split $node.tls $wanted.tls) }}
  {{- end }}

  {{- /* In both checks, the old Secret is gone if an earlier upgrade, whose rollout has not finished, deleted it. */ -}}
  {{- $name := $.Values.secret.existingSecret }}
  {{- if and $node.secretVolume $name (ne $node.secretVolume $name) }}
    {{- $old := include "ringhold.secretsIn" (list $ $node.secretVolume) | fromJsonArray }}
    {{- $new := include "ringhold.secretsIn" (list $ $name) | fromJsonArray }}
    {{- $isShared := false }}
    {{- range $old }}{{ $isShared = or $isShared (has . $new) }}{{ end }}
    {{- if and $old (not $isShared) }}
      {{- fail (printf "%s the Secret %s, and secret.existingSecret is %s, which is missing or has no secret in common with it. Add the running fleet's secret to the key secret of %s." $split $node.secretVolume $name $name) }}
    {{- end }}
  {{- end }}

  {{- /* Old and new pods verify each other, and a template cannot tell which CA has signed a certificate. */ -}}
  {{- $name = $.Values.tls.existingSecret }}
  {{- if and $node.tlsVolume $name (ne $node.tlsVolume $name) }}
    {{- $old := include "ringhold.authoritiesIn" (list $ $node.tlsVolume) }}
    {{- if and $old (ne $old (include "ringhold.authoritiesIn" (list $ $name))) }}
      {{- fail (printf "%s the Secret %s, and tls.existingSecret is %s, which is missing or has other CA certificates. First put the old and the new CA into the key ca.crt of both Secrets, and wait two minutes until the nodes have reloaded it. Then upgrade, and remove the old CA only when all pods are replaced. See \"Replace the CA\" in docs/access.md." $split $node.tlsVolume $name) }}
    {{- end }}
  {{- end }}
{{- end }}
