{{- range $port, $ingress := dict "api" .Values.ingress "console" (.Values.console).ingress }}
{{- if ($ingress).host }}
{{- $hideMetrics := and (eq $port "api") (dig "hideMetrics" true $ingress) }}
{{- if and (or $hideMetrics (eq $port "console")) (not ($.Values.console).enabled) }}
{{- fail (printf "the Ingress for %s needs the console Service: set console.enabled to true" $ingress.host) }}
{{- end }}
{{- if and (eq $port "console") (eq $ingress.host (($.Values.ingress).host | default "")) }}
{{- fail (printf "ingress.host and console.ingress.host are both %s: give the console its own host name" $ingress.host) }}
{{- end }}
{{- $name := ternary $.Release.Name (printf "%s-console" $.Release.Name) (eq $port "api") }}
{{- $annotations := dict
    "nginx.ingress.kubernetes.io/proxy-body-size" "0"
    "nginx.ingress.kubernetes.io/proxy-request-buffering" "off"
    "nginx.ingress.kubernetes.io/backend-protocol" (ternary "HTTP" "HTTPS" (empty ($.Values.tls).secret)) }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  annotations: {{- mergeOverwrite $annotations ($ingress.annotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - {hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }}}
  {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          {{- if $hideMetrics }}
          # The metrics name nodes and drives. An Ingress cannot deny a path, but the console port answers 404.
          - path: /metrics
            pathType: Exact
            backend: {service: {name: {{ $.Release.Name }}-console, port: {name: console}}}
          {{- end }}
          - path: /
            pathType: Prefix
            backend: {service: {name: {{ $name }}, port: {name: {{ $port }}}}}
{{- end }}
{{- end }}
