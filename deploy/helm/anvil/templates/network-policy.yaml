{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
spec:
  podSelector:
    matchLabels: {app: {{ .Release.Name }}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {app: {{ .Release.Name }}}}
      ports: [{port: 7443, protocol: UDP}, {port: 7443, protocol: TCP}, {port: 50051}{{ if include "anvil.isEmbedded" . }}{{ range untilStep 7444 7449 1 }}, {port: {{ . }}}{{ end }}{{ end }}]
    - from:
        - podSelector: {matchLabels: {app: {{ .Release.Name }}-bootstrap}}
        {{- range .Values.networkPolicy.apiFrom }}
        - {{ toJson . }}
        {{- end }}
      ports: [{port: 50051}]
    {{- /* A rule with an empty list of peers would admit everyone. */}}
    {{- with .Values.networkPolicy.consoleFrom }}
    - from: {{ toJson . }}
      ports: [{port: {{ include "anvil.consolePort" $ }}}]
    {{- end }}
{{- end }}
