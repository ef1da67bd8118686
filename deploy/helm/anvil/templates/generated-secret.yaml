{{- /*
The server key is not in here. The first node generates it on its volume, because tools that render the chart without
`lookup` replace these values at every run, which must not cost any data.
*/ -}}
{{- if include "anvil.isEmbedded" . }}
{{- $name := printf "%s-generated" .Release.Name }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    helm.sh/resource-policy: keep
data:
  ROOT_USER: {{ $kept.ROOT_USER | default ("admin" | b64enc) }}
  ROOT_PASSWORD: {{ $kept.ROOT_PASSWORD | default (randAlphaNum 32 | b64enc) }}
  POD_JOIN_SECRET: {{ $kept.POD_JOIN_SECRET | default (randAlphaNum 64 | b64enc) }}
{{- end }}
