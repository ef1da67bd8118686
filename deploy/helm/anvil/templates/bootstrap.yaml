{{- if (.Values.bootstrap).commands }}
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
    metadata:
      # The nodes' label would make the Services send requests to this pod.
      labels: {{ merge (dict "app" (printf "%s-bootstrap" .Release.Name)) (.Values.podLabels | default dict) | toJson }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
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
