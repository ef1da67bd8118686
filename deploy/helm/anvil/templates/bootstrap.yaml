{{- $done := printf "%s-bootstrapped" .Release.Name }}
{{- $volume := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) }}
{{- if and (.Values.bootstrap).commands (not (and $volume (lookup "v1" "ConfigMap" .Release.Namespace $done))) }}
# Helm creates this after the Job has succeeded, and keeps it. A reinstallation on the same volumes then skips the Job.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $done }}
  annotations: {helm.sh/hook: post-install, helm.sh/hook-weight: "1"}
{{- if include "anvil.isEmbedded" . }}
{{ include "anvil.scriptJob" (dict "root" . "name" "bootstrap" "script" (join "\n" .Values.bootstrap.commands) "events" "post-install" "weight" -1) }}
{{- else }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-bootstrap
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 0 # The commands may not be idempotent.
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 86400
  template:
    metadata: {{- include "anvil.jobMetadata" . | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      {{- include "anvil.pod" . | nindent 6 }}
      containers:
        - name: bootstrap
          # /ready also answers over plain HTTP when TLS is required. Kubernetes turns $$ back into $.
          command:
            - sh
            - -ec
            - |
              until anvil healthcheck --url http://{{ .Release.Name }}:50051; do sleep 5; done
              {{- join "\n" .Values.bootstrap.commands | replace "$" "$$" | nindent 14 }}
          {{- include "anvil.container" . | nindent 10 }}
{{- end }}
{{- end }}
