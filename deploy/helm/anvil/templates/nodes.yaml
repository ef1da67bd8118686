apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  podManagementPolicy: Parallel # at the first start no node is ready before it has reached another
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels: {app: {{ .Release.Name }}}
    spec:
      serviceAccountName: {{ .Release.Name }}
      {{- if .Values.autoscaling.enabled }}
      # A node that leaves first gives its shards to others: a day for it. A restart does not wait.
      terminationGracePeriodSeconds: 86400
      {{- else }}
      # Longer than DRAIN_NOTICE_SECONDS and DRAIN_SECONDS, so that in-flight requests can finish.
      terminationGracePeriodSeconds: 60
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}
      # Spread the nodes over machines where possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ .Release.Name }}}
      containers:
        - name: anvil
          image: {{ .Values.image }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          env:
            {{- range list "POSTGRES_PASSWORD" "JWT_SECRET" "CLUSTER_SECRET" "ANVIL_SECRET_ENCRYPTION_KEY" }}
            - name: {{ . }}
              valueFrom: {secretKeyRef: {name: {{ $.Values.secret }}, key: {{ . }}}}
            {{- end }}
            - {name: GLOBAL_DATABASE_URL, value: {{ .Values.globalDatabaseUrl | quote }}}
            - {name: REGIONAL_DATABASE_URL, value: {{ .Values.regionalDatabaseUrl | quote }}}
            - {name: CLUSTER_KUBERNETES_SELECTOR, value: kubernetes.io/service-name={{ .Release.Name }}-nodes}
            - {name: CLUSTER_LISTEN_ADDR, value: /ip4/0.0.0.0/udp/7443/quic-v1}
            - {name: API_LISTEN_ADDR, value: "0.0.0.0:50051"}
            - name: STORAGE_PATH
              value: {{ range $disk := until (int .Values.disks) }}{{ if $disk }},{{ end }}/data{{ if $disk }}{{ $disk }}{{ end }}/store{{ end }}
            {{- $nodes := ternary .Values.autoscaling.minReplicas .Values.replicas .Values.autoscaling.enabled }}
            {{- if and (ge (int $nodes) 3) (not (hasKey .Values.options "MIN_PROFILE")) }}
            - {name: MIN_PROFILE, value: 1+1}
            {{- end }}
            {{- if .Values.tls.secret }}
            {{- if or (hasKey .Values.options "TLS_DIRECTORY") (hasKey .Values.options "TLS_REQUIRED") }}
            {{- fail "tls.secret and tls.required set TLS_DIRECTORY and TLS_REQUIRED: remove those from options" }}
            {{- end }}
            - {name: TLS_DIRECTORY, value: /etc/anvil/tls}
            - {name: TLS_REQUIRED, value: {{ .Values.tls.required | quote }}}
            {{- end }}
            {{- range $name, $value := .Values.options }}
            - {name: {{ $name }}, value: {{ $value | quote }}}
            {{- end }}
          ports:
            - {name: api, containerPort: 50051}
            - {name: gossip, containerPort: 7443, protocol: UDP}
            - {name: shards, containerPort: 7443, protocol: TCP}
          {{- if .Values.autoscaling.enabled }}
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, "anvil admin nodes drain --node $HOSTNAME --if-scaled-down {{ .Release.Name }} --wait"]
          {{- end }}
          readinessProbe:
            httpGet: {path: /ready, port: api{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 5
          startupProbe: # migrations can take a while
            httpGet: {path: /, port: api{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /, port: api{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          {{- if and .Values.autoscaling.enabled (not (dig "requests" "cpu" "" .Values.resources)) }}
          {{- fail "autoscaling compares with resources.requests.cpu: set it" }}
          {{- end }}
          {{- with .Values.resources }}
          resources: {{ toJson . }}
          {{- end }}
          volumeMounts:
            {{- range $disk := until (int .Values.disks) }}
            - {name: data{{ if $disk }}{{ $disk }}{{ end }}, mountPath: /data{{ if $disk }}{{ $disk }}{{ end }}}
            {{- end }}
      {{- with .Values.tls.secret }}
            - {name: tls, mountPath: /etc/anvil/tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: {{ . | quote }}, defaultMode: 288} # 0440: readable by fsGroup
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
