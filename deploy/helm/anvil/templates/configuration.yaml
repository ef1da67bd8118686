{{- with .Values.configuration }}
{{- $text := ternary . (toYaml .) (kindIs "string" .) }}
{{- $end := sha256sum $text }}
{{- $script := printf "anvil apply - --name 'helm:%s/%s' --reason 'Helm revision %d' <<'%s'\n%s\n%s\n" $.Release.Namespace $.Release.Name $.Release.Revision $end $text $end }}
{{ include "anvil.scriptJob" (dict "root" $ "name" "apply" "script" $script "events" "post-install,post-upgrade" "weight" -10) }}
{{- end }}
