# Traffic between nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {app: {{ .Release.Name }}} # its EndpointSlices get them too
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: gossip, port: 7443, protocol: UDP}
    - {name: shards, port: 7443, protocol: TCP}
---
# For clients: S3 and gRPC.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}, serves: clients}
  {{- with (.Values.service).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: api, port: 50051}
{{- if (.Values.console).enabled }}
---
# For administrators: the console and the REST API.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-console
  labels: {app: {{ .Release.Name }}, serves: console}
spec:
  selector: {app: {{ .Release.Name }}}
  ports:
    - {name: console, port: 50052, targetPort: console}
{{- end }}
{{- if .Values.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
spec:
  selector:
    matchLabels: {app: {{ .Release.Name }}, serves: clients}
  endpoints:
    - {port: api, path: /metrics, interval: 15s}
{{- end }}
