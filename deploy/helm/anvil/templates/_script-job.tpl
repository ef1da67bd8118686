{{/* The metadata of a Job's pod. The nodes' label would make the Services send requests to it. */}}
{{- define "anvil.jobMetadata" -}}
labels: {{ merge (dict "app" (printf "%s-bootstrap" .Release.Name)) (.Values.podLabels | default dict) | toJson }}
{{- with .Values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/*
A hook that runs a shell script in a node's pod. It takes root, name, script, events and weight. Its own account may do
so, and the nodes' account may not. Helm removes the account again when the Job has succeeded.
*/}}
{{- define "anvil.scriptJob" -}}
{{- $name := printf "%s-%s" .root.Release.Name .name -}}
{{- $hook := dict "helm.sh/hook" .events "helm.sh/hook-weight" (toString .weight) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
{{- $pods := list -}}
{{- range until (include "anvil.maxReplicas" .root | int) }}{{ $pods = append $pods (printf "%s-%d" $.root.Release.Name .) }}{{ end -}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}, annotations: {{ toJson $hook }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}, annotations: {{ toJson $hook }}}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ .root.Release.Name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get]}
  - {apiGroups: [""], resources: [pods/exec], resourceNames: {{ toJson $pods }}, verbs: [get, create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}, annotations: {{ toJson $hook }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .root.Release.Namespace }}}]
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}-script, annotations: {{ toJson $hook }}}
data: {script: {{ b64enc .script }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-weight: {{ add1 .weight | quote }}
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 86400
  template:
    metadata: {{- include "anvil.jobMetadata" .root | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      {{- with (.root.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      {{- include "anvil.placement" .root | trim | nindent 6 }}
      volumes: [{name: script, secret: {secretName: {{ $name }}-script}}]
      containers:
        - name: {{ .name }}
          command: [sh, -ec, "anvil pod run {{ .root.Release.Name }} < /etc/anvil/job/script"]
          {{- include "anvil.image" .root | nindent 10 }}
          resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {cpu: "1", memory: 256Mi}}
          volumeMounts: [{name: script, mountPath: /etc/anvil/job, readOnly: true}]
{{- end }}
