{{- define "anvil.databaseSpec" -}}
{{- $database := .Values.cloudNativePG -}}
{{- $domain := include "anvil.failureDomain" . -}}
{{- $nodes := include "anvil.maxReplicas" . | int -}}
{{- /* The formula of docs/deploy/own-postgresql.md, plus 50 for commands and the operator. WORKERS=auto is at most 8. */ -}}
{{- $workers := .Values.options.WORKERS | int | default 8 -}}
{{- $perWorker := add 24 (.Values.options.DATABASE_POOL_SIZE | int | default 8) -}}
instances: {{ $database.instances }}
imageName: {{ $database.image }}
primaryUpdateMethod: switchover
# The nodes keep their connections open, so a shutdown must not wait for them to disconnect.
smartShutdownTimeout: 5
bootstrap:
  initdb:
    database: anvil_regional
    owner: anvil
    encoding: UTF8
    dataChecksums: true
    postInitSQL: [CREATE DATABASE anvil_global OWNER anvil]
    postInitApplicationSQL: [CREATE EXTENSION vector]
postgresql:
  # A commit waits for a majority of the instances, and only a standby that has every commit is promoted.
  synchronous: {method: any, number: {{ div $database.instances 2 }}, dataDurability: required, failoverQuorum: true}
  parameters:
    max_connections: {{ add 50 (mul $nodes (add 40 (mul $workers $perWorker))) | quote }}
    shared_buffers: 512MB
    autovacuum_naptime: 15s
    autovacuum_multixact_freeze_max_age: "20000000"
storage:
  size: {{ $database.diskSize }}
  {{- with $database.storageClass }}
  storageClass: {{ quote . }}
  {{- end }}
resources: {{ toJson ($database.resources | default dict) }}
{{- range $name := list "imagePullSecrets" "priorityClassName" }}
{{- with index $.Values $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
affinity:
  podAntiAffinityType: {{ ternary "preferred" "required" (eq $domain "none") }}
  topologyKey: kubernetes.io/hostname
  {{- range $name := list "nodeSelector" "tolerations" }}
  {{- with index $.Values $name }}
  {{ $name }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- with (.Values.affinity).nodeAffinity }}
  nodeAffinity: {{ toJson . }}
  {{- end }}
{{- if eq $domain "zone" }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchLabels: {cnpg.io/cluster: {{ .Release.Name }}-db}
{{- end }}
{{- end }}

{{- if (.Values.cloudNativePG).enabled }}
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: {{ .Release.Name }}-db
  annotations:
    # Deleting the Cluster deletes its volumes, so it outlives the release, as the nodes' volumes do.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  {{- mergeOverwrite (include "anvil.databaseSpec" . | fromYaml) (.Values.cloudNativePG.spec | default dict) | toYaml | nindent 2 }}
{{- end }}
