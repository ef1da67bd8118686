{{- /* serviceName, podManagementPolicy, selector and volumeClaimTemplates are immutable: a change breaks upgrades. */ -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ include "anvil.replicas" . }}
  podManagementPolicy: Parallel # at the first start no node is ready before it has reached another
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
        {{- range $name, $value := .Values.podLabels }}
        {{- if eq $name "app" }}{{ fail "podLabels.app is reserved for the chart's selectors: use another label" }}{{ end }}
        {{ quote $name }}: {{ quote $value }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "anvil.pod" . | nindent 6 }}
      # The preStop hook has 30 days, because a node that leaves moves its shards first. A restart takes seconds.
      terminationGracePeriodSeconds: 2592000
      {{- with include "anvil.affinity" . }}
      affinity: {{- . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ .Release.Name }}}
        {{- if eq (include "anvil.failureDomain" .) "zone" }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: {{ .Release.Name }}}
        {{- end }}
      containers:
        - name: anvil
          {{- include "anvil.container" . | nindent 10 }}
            {{- range $disk := until (int .Values.disks) }}
            - {name: data{{ if $disk }}{{ $disk }}{{ end }}, mountPath: /data{{ if $disk }}{{ $disk }}{{ end }}}
            {{- end }}
          ports:
            - {name: api, containerPort: 50051}
            - {name: console, containerPort: {{ include "anvil.consolePort" . }}}
            - {name: gossip, containerPort: 7443, protocol: UDP}
            - {name: shards, containerPort: 7443, protocol: TCP}
          {{- if include "anvil.isEmbedded" . }}
          args: [anvil, pod, start]
          {{- end }}
          lifecycle:
            preStop:
              exec:
                command: [anvil, pod, stop]
          readinessProbe:
            httpGet: {path: /ready, port: api{{ if (.Values.tls).secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 5
          startupProbe: # migrations can take a while
            httpGet: {path: /, port: api{{ if (.Values.tls).secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            failureThreshold: 120
            terminationGracePeriodSeconds: 90
          livenessProbe:
            httpGet: {path: /, port: api{{ if (.Values.tls).secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 90
          {{- if and .Values.autoscaling.enabled (not (dig "requests" "cpu" "" .Values.resources)) }}
          {{- fail "autoscaling compares with resources.requests.cpu: set it" }}
          {{- end }}
  volumeClaimTemplates:
    {{- range $disk := until (int .Values.disks) }}
    - metadata:
        name: data{{ if $disk }}{{ $disk }}{{ end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ $.Values.diskSize }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ .Release.Name }}}
{{- if .Values.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .Release.Name }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ .Release.Name }}}
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ .Values.autoscaling.cpuPercent }}}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 3600
      policies:
        - {type: Pods, value: 1, periodSeconds: 1800}
{{- end }}
