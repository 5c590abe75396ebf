{{- /* This file renders nothing. It refuses the mistakes that values.schema.json cannot describe. */ -}}

{{- $units := dict "M" 1e6 "G" 1e9 "Mi" 1048576 "Gi" 1073741824 }}
{{- $bytes := mulf (regexFind "^[0-9.]+" .Values.memory) (get $units (regexFind "[MG]i?$" .Values.memory)) }}
{{- if lt $bytes (mulf 256 $units.Mi) }}
  {{- fail (printf "memory is %s, but a node needs at least 256Mi" .Values.memory) }}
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

  {{- /* A Secret may replace another if both have a secret in common, or a CA certificate in the case of TLS. */ -}}
  {{- range list
    (dict "value" "secret.existingSecret" "old" $node.secretVolume "new" $.Values.secret.existingSecret "key" "secret" "ignored" "(?m)(^|\\s)#.*" "item" "[^\\s,]+" "noun" "secret")
    (dict "value" "tls.existingSecret" "old" $node.tlsVolume "new" $.Values.tls.existingSecret "key" "ca.crt" "ignored" "\\s" "item" "BEGINCERTIFICATE-+[^-]+" "noun" "CA certificate")
  }}
    {{- if and .old .new (ne .old .new) }}
      {{- $old := regexFindAll .item (regexReplaceAll .ignored (include "ringhold.stored" (list $ .old .key)) "") -1 }}
      {{- $new := regexFindAll .item (regexReplaceAll .ignored (include "ringhold.stored" (list $ .new .key)) "") -1 }}
      {{- $isShared := false }}
      {{- range $old }}{{ $isShared = or $isShared (has . $new) }}{{ end }}
      {{- /* The old Secret is gone if an earlier upgrade, whose rollout has not finished, deleted it. */ -}}
      {{- if and $old (not $isShared) }}
        {{- fail (printf "%s the Secret %s, and %s is %s, which is missing or has no %s in common with it. Add the running fleet's %s to the key %s of %s." $split .old .value .new .noun .noun .key .new) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
