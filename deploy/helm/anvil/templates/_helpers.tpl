{{/*
`helm upgrade --reuse-values` supplies only the values that the previous chart had. Templates therefore read newer
sections as (.Values.section).key, which tolerates a missing section.
*/}}

{{/*
The state of a running release comes from `lookup`, which finds nothing in `helm template`. The first chart had default
database URLs, so a release with those keeps them although its values name no database.
*/}}
{{- define "anvil.liveDatabaseUrl" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
  {{- $url := "embedded" -}}
  {{- range (first .spec.template.spec.containers).env -}}
    {{- if hasPrefix "GLOBAL_DATABASE_URL" .name }}{{ $url = .value | default "from a Secret" }}{{ end -}}
  {{- end -}}
  {{- $url -}}
{{- end -}}
{{- end }}

{{- define "anvil.formerDatabaseUrl" -}}
postgresql://anvil:$(POSTGRES_PASSWORD)@postgres/anvil_{{ . }}
{{- end }}

{{/* "true" if the nodes run the database themselves, and otherwise empty. */}}
{{- define "anvil.isEmbedded" -}}
{{- $names := keys .Values.options -}}
{{- range .Values.extraEnv }}{{ $names = append $names .name }}{{ end -}}
{{- $isExternal := or (.Values.cloudNativePG).enabled .Values.globalDatabaseUrl .Values.regionalDatabaseUrl
    (has "GLOBAL_DATABASE_URL" $names) (has "GLOBAL_DATABASE_URL_FILE" $names) -}}
{{- $live := include "anvil.liveDatabaseUrl" . -}}
{{- if and $isExternal (eq $live "embedded") -}}
  {{- fail "this release runs the embedded database, and another one would be empty: remove cloudNativePG and the database URLs, or restore a backup into a new release" -}}
{{- else if and (not $isExternal) (ne $live (include "anvil.formerDatabaseUrl" "global")) -}}
  {{- if not (has $live (list "" "embedded")) -}}
    {{- fail "this release has its own PostgreSQL or cloudNativePG, but the values name neither: pass your values file, or --reuse-values" -}}
  {{- end -}}
  true
{{- end -}}
{{- end }}

{{- define "anvil.databaseUrl" -}}
{{- $name := printf "%sDatabaseUrl" .database -}}
{{- $url := index .root.Values $name -}}
{{- if (.root.Values.cloudNativePG).enabled -}}
  {{- if $url }}{{ fail (printf "cloudNativePG.enabled and %s are both set: remove one of them" $name) }}{{ end -}}
  postgresql://anvil:$(POSTGRES_PASSWORD)@{{ .root.Release.Name }}-db-rw/anvil_{{ .database }}?sslmode=verify-full&sslrootcert=/etc/anvil/database/ca.crt
{{- else if $url -}}
  {{ $url }}
{{- else if .root.Release.IsUpgrade -}}
  {{ include "anvil.formerDatabaseUrl" .database }}
{{- else -}}
  {{ fail (printf "%s is not set: set it to the URL of your database, or set neither URL for the embedded database" $name) }}
{{- end -}}
{{- end }}

{{/*
The number of pods. It is always rendered, because Kubernetes would reset a missing one to 1. With autoscaling, or
without a value, it is the present number. A reinstallation gets a pod for each volume of the embedded database.
*/}}
{{- define "anvil.replicas" -}}
{{- $live := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) | int -}}
{{- $default := 3 -}}
{{- if include "anvil.isEmbedded" . -}}
  {{- $default = 1 -}}
  {{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
    {{- if regexMatch (printf "^data-%s-[0-9]+$" $.Release.Name) .metadata.name -}}
      {{- $default = .metadata.name | splitList "-" | last | atoi | add1 | max $default -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $count := ternary ($live | default .Values.autoscaling.minReplicas) (.Values.replicas | default $live | default $default) .Values.autoscaling.enabled | int -}}
{{- if and (lt $count $live) (lt $count 3) -}}
  {{- fail (printf "replicas is %d, but the release has %d nodes, and fewer than three cannot hold their objects: raise replicas, or restore a backup into a new release" $count $live) -}}
{{- end -}}
{{- $count -}}
{{- end }}

{{- define "anvil.maxReplicas" -}}
{{ ternary .Values.autoscaling.maxReplicas (include "anvil.replicas" .) .Values.autoscaling.enabled }}
{{- end }}

{{/*
The machine of each existing pod or volume claim, as YAML keyed by the pod's name. It is empty where it is not known.
The scheduler notes the machine in a claim if it had the volume provisioned there.
*/}}
{{- define "anvil.liveMachines" -}}
{{- $machines := dict -}}
{{- $pattern := printf "%s-[0-9]+$" (regexQuoteMeta .Release.Name) -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
  {{- if regexMatch (print "^data-" $pattern) .metadata.name -}}
    {{- $_ := set $machines (trimPrefix "data-" .metadata.name) (dig "metadata" "annotations" "volume.kubernetes.io/selected-node" "" .) -}}
  {{- end -}}
{{- end -}}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items -}}
  {{- if and .spec.nodeName (regexMatch (print "^" $pattern) .metadata.name) -}}
    {{- $_ := set $machines .metadata.name .spec.nodeName -}}
  {{- end -}}
{{- end -}}
{{- toYaml $machines -}}
{{- end }}

{{/*
The default is machine, unless that could strand a pod whose local volume is on the machine of another. An upgrade
therefore adds the rule only if the pods are known to be apart, and an installation unless its old volumes are known
to be together.
*/}}
{{- define "anvil.failureDomain" -}}
{{- if or .Values.failureDomain (.Values.cloudNativePG).enabled -}}
  {{- .Values.failureDomain | default "machine" -}}
{{- else -}}
  {{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
  {{- $rules := dig "spec" "template" "spec" "affinity" "podAntiAffinity" "requiredDuringSchedulingIgnoredDuringExecution" list $live -}}
  {{- $machines := include "anvil.liveMachines" . | fromYaml | values -}}
  {{- $known := compact $machines -}}
  {{- $areTogether := lt (len (uniq $known)) (len $known) -}}
  {{- $areUnknown := and .Release.IsUpgrade (or (not $live) (and (gt (len $machines) 1) (has "" $machines))) -}}
  {{- $hasRule := has (include "anvil.machineRule" . | fromYaml) $rules -}}
  {{- if and (or $areTogether $areUnknown) (not $hasRule) }}none{{ else }}machine{{ end -}}
{{- end -}}
{{- end }}

{{- define "anvil.machineRule" -}}
topologyKey: kubernetes.io/hostname
labelSelector: {matchLabels: {app: {{ .Release.Name | quote }}}}
{{- end }}

{{- define "anvil.consolePort" -}}
{{ .Values.options.ADMIN_LISTEN_ADDR | default ":50052" | splitList ":" | last }}
{{- end }}

{{- define "anvil.ingressUrl" -}}
http{{ if .tlsSecret }}s{{ end }}://{{ .host }}
{{- end }}

{{/* The options that follow from the values. */}}
{{- define "anvil.derivedOptions" -}}
{{- if include "anvil.isEmbedded" . }}
POD_JOIN_SECRET_FILE: /etc/anvil/join/secret
{{- else }}
GLOBAL_DATABASE_URL: {{ include "anvil.databaseUrl" (dict "root" . "database" "global") | quote }}
REGIONAL_DATABASE_URL: {{ include "anvil.databaseUrl" (dict "root" . "database" "regional") | quote }}
CLUSTER_KUBERNETES_SELECTOR: kubernetes.io/service-name={{ .Release.Name }}-nodes
{{- if ge (int (ternary .Values.autoscaling.minReplicas (include "anvil.replicas" .) .Values.autoscaling.enabled)) (ternary 3 2 (empty (.Values.cloudNativePG).enabled)) }}
MIN_PROFILE: 1+1
{{- end }}
{{- end }}
KUBERNETES_STATEFUL_SET: {{ .Release.Name | quote }}
CLUSTER_LISTEN_ADDR: /ip4/0.0.0.0/udp/7443/quic-v1
API_LISTEN_ADDR: "0.0.0.0:50051"
STORAGE_PATH: {{ range $disk := until (int .Values.disks) }}{{ if $disk }},{{ end }}/data{{ if $disk }}{{ $disk }}{{ end }}/store{{ end }}
{{- if (.Values.tls).secret }}
{{- if or (hasKey .Values.options "TLS_DIRECTORY") (hasKey .Values.options "TLS_REQUIRED") }}
{{- fail "tls.secret and tls.required set TLS_DIRECTORY and TLS_REQUIRED: remove those from options" }}
{{- end }}
TLS_DIRECTORY: /etc/anvil/tls
TLS_REQUIRED: {{ dig "required" true .Values.tls | quote }}
{{- end }}
{{- if (.Values.console).enabled }}
ADMIN_LISTEN_ADDR: "0.0.0.0:50052"
{{- end }}
{{- if ((.Values.console).ingress).host }}
ADMIN_TRUSTED_ORIGINS: {{ include "anvil.ingressUrl" .Values.console.ingress }}
{{- end }}
{{- if (.Values.ingress).host }}
PUBLIC_API_ADDR: {{ include "anvil.ingressUrl" .Values.ingress }}
{{- end }}
{{- with (.Values.bootstrap).buckets }}
DEFAULT_BUCKETS: {{ join "," . | quote }}
{{- end }}
{{- end }}

{{/* Secrets come first, because $(NAME) can refer only to an earlier variable. */}}
{{- define "anvil.env" -}}
{{- $overridden := keys .Values.options -}}
{{- range .Values.extraEnv }}{{ $overridden = append $overridden .name }}{{ end -}}
{{- $isEmbedded := include "anvil.isEmbedded" . -}}
{{- $secrets := list "POSTGRES_PASSWORD" "JWT_SECRET" "CLUSTER_SECRET" "ANVIL_SECRET_ENCRYPTION_KEY" "ROOT_USER" "ROOT_PASSWORD" -}}
{{- if $isEmbedded -}}
{{- $secrets = without $secrets "POSTGRES_PASSWORD" "CLUSTER_SECRET" -}}
# The variables below take precedence over these.
envFrom: [{secretRef: {name: {{ .Release.Name }}-generated}}]
{{ end -}}
env:
  {{- range $secrets }}
  {{- if not (has . $overridden) }}
  - name: {{ . }}
    {{- if and (eq . "POSTGRES_PASSWORD") ($.Values.cloudNativePG).enabled }}
    valueFrom: {secretKeyRef: {name: {{ $.Release.Name }}-db-app, key: password}}
    {{- else }}
    valueFrom: {secretKeyRef: {name: {{ $.Values.secret }}, key: {{ . }}{{ if or $isEmbedded (hasPrefix "ROOT_" .) }}, optional: true{{ end }}}}
    {{- end }}
  {{- end }}
  {{- end }}
  {{- if eq (include "anvil.failureDomain" .) "zone" }}
  {{- if has "CELL" $overridden }}{{ fail "failureDomain: zone sets CELL: remove it from options and extraEnv" }}{{ end }}
  {{- if semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version }}
  {{- fail (printf "failureDomain: zone needs Kubernetes 1.35, which labels pods with their zone, but this is %s: use failureDomain: machine" .Capabilities.KubeVersion.Version) }}
  {{- end }}
  - name: CELL
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
  {{- range .Values.extraEnv }}
  {{- if hasKey $.Values.options .name }}{{ fail (printf "%s is in both options and extraEnv: remove one of them" .name) }}{{ end }}
  - {{ toJson . }}
  {{- end }}
  {{- range $name, $value := include "anvil.derivedOptions" . | fromYaml }}
  {{- if not (has $name $overridden) }}
  - {name: {{ $name }}, value: {{ $value | quote }}}
  {{- end }}
  {{- end }}
  {{- range $name, $value := .Values.options }}
  - {name: {{ $name }}, value: {{ $value | quote }}}
  {{- end }}
{{- end }}

{{/* The fields of all pods. Without OnRootMismatch, the kubelet would change the owner of every shard at each start. */}}
{{- define "anvil.placement" -}}
{{- $context := dict "runAsNonRoot" true "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001
    "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- range $name, $value := .Values.podSecurityContext }}{{ $_ := set $context $name $value }}{{ end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- range $name := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with index $.Values $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The pod fields that the nodes and the bootstrap Job share. */}}
{{- define "anvil.pod" -}}
serviceAccountName: {{ .Release.Name }}
{{- include "anvil.placement" . }}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- if include "anvil.isEmbedded" . }}
  - name: join
    secret:
      secretName: {{ .Release.Name }}-generated
      items: [{key: POD_JOIN_SECRET, path: secret}]
      defaultMode: 288
  {{- end }}
  {{- with (.Values.tls).secret }}
  - name: tls
    secret: {secretName: {{ . | quote }}, defaultMode: 288} # 0440: readable by fsGroup
  {{- end }}
  {{- if (.Values.cloudNativePG).enabled }}
  - name: database-ca
    secret:
      secretName: {{ .Release.Name }}-db-ca
      items: [{key: ca.crt, path: ca.crt}] # The Secret also holds the authority's private key.
  {{- end }}
  {{- range .Values.extraVolumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* The fields of all containers. */}}
{{- define "anvil.image" -}}
image: {{ .Values.image | default "anvil" }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- range $name, $value := .Values.securityContext }}{{ $_ := set $context $name $value }}{{ end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- end }}

{{/* The fields of the nodes and the bootstrap Job. volumeMounts comes last, so that the caller can append to it. */}}
{{- define "anvil.container" -}}
{{ include "anvil.image" . }}
{{- /* A default in values.yaml would be merged with the user's limits, and could exceed them. */}}
resources: {{- .Values.resources | default (dict "requests" (dict "cpu" "250m" "memory" "1Gi")) | toYaml | nindent 2 }}
{{ include "anvil.env" . }}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  {{- if include "anvil.isEmbedded" . }}
  - {name: join, mountPath: /etc/anvil/join, readOnly: true}
  {{- end }}
  {{- if (.Values.tls).secret }}
  - {name: tls, mountPath: /etc/anvil/tls, readOnly: true}
  {{- end }}
  {{- if (.Values.cloudNativePG).enabled }}
  - {name: database-ca, mountPath: /etc/anvil/database, readOnly: true}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/*
The user's affinity, plus the rule that keeps the nodes on separate machines. A single pod does not get the rule: it
would keep new pods off its machine even if the release grew with failureDomain: none.
*/}}
{{- define "anvil.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if and (ne (include "anvil.failureDomain" .) "none") (gt (include "anvil.maxReplicas" . | int) 1) -}}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $rule := include "anvil.machineRule" . | fromYaml -}}
  {{- $anti := $affinity.podAntiAffinity | default dict -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $key (append (dig $key list $anti) $rule)) -}}
{{- end -}}
{{- with $affinity }}{{ toYaml . }}{{ end -}}
{{- end }}
