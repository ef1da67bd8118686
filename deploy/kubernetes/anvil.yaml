# Three nodes on three machines with your own PostgreSQL, as the Helm chart renders them with failureDomain: machine.
# Create the Secret as docs/deploy/containers.md describes, edit the lines marked CHANGE, and apply this file.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: anvil
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: anvil-nodes
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [anvil]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: anvil-nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: anvil-nodes
subjects:
  - kind: ServiceAccount
    name: anvil
---
# Traffic between nodes.
apiVersion: v1
kind: Service
metadata:
  name: anvil-nodes
  labels: {app: anvil} # its EndpointSlices get them too
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: anvil}
  ports:
    - {name: gossip, port: 7443, protocol: UDP}
    - {name: shards, port: 7443, protocol: TCP}
---
# For clients: S3 and gRPC.
apiVersion: v1
kind: Service
metadata:
  name: anvil
  labels: {app: anvil, serves: clients}
spec:
  selector: {app: anvil}
  ports:
    - {name: api, port: 50051}
---
# For administrators: the console and the REST API.
apiVersion: v1
kind: Service
metadata:
  name: anvil-console
  labels: {app: anvil, serves: console}
spec:
  selector: {app: anvil}
  ports:
    - {name: console, port: 50052, targetPort: console}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: anvil
spec:
  serviceName: anvil-nodes
  replicas: 3
  podManagementPolicy: Parallel # at the first start no node is ready before it has reached another
  selector:
    matchLabels: {app: anvil}
  template:
    metadata:
      labels:
        app: anvil
    spec:
      serviceAccountName: anvil
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - {name: tmp, emptyDir: {}}
      # The preStop hook has 30 days, because a node that leaves moves its shards first. A restart takes seconds.
      terminationGracePeriodSeconds: 2592000
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: anvil
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: anvil}
      containers:
        - name: anvil
          image: registry.example.com/anvil # CHANGE
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
          env:
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: anvil, key: POSTGRES_PASSWORD}}
            - name: JWT_SECRET
              valueFrom: {secretKeyRef: {name: anvil, key: JWT_SECRET}}
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: anvil, key: CLUSTER_SECRET}}
            - name: ANVIL_SECRET_ENCRYPTION_KEY
              valueFrom: {secretKeyRef: {name: anvil, key: ANVIL_SECRET_ENCRYPTION_KEY}}
            - name: ROOT_USER
              valueFrom: {secretKeyRef: {name: anvil, key: ROOT_USER, optional: true}}
            - name: ROOT_PASSWORD
              valueFrom: {secretKeyRef: {name: anvil, key: ROOT_PASSWORD, optional: true}}
            - {name: ADMIN_LISTEN_ADDR, value: "0.0.0.0:50052"}
            - {name: API_LISTEN_ADDR, value: "0.0.0.0:50051"}
            - {name: CLUSTER_KUBERNETES_SELECTOR, value: "kubernetes.io/service-name=anvil-nodes"}
            - {name: CLUSTER_LISTEN_ADDR, value: "/ip4/0.0.0.0/udp/7443/quic-v1"}
            - {name: GLOBAL_DATABASE_URL, value: "postgresql://anvil:$(POSTGRES_PASSWORD)@db.example.com/anvil_global"} # CHANGE
            - {name: KUBERNETES_STATEFUL_SET, value: "anvil"}
            - {name: MIN_PROFILE, value: "1+1"}
            - {name: REGIONAL_DATABASE_URL, value: "postgresql://anvil:$(POSTGRES_PASSWORD)@db.example.com/anvil_regional"} # CHANGE
            - {name: STORAGE_PATH, value: "/data/store"}
            - {name: DRAIN_NOTICE_SECONDS, value: "10"}
            - {name: WORKERS, value: "2"}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: data, mountPath: /data}
          ports:
            - {name: api, containerPort: 50051}
            - {name: console, containerPort: 50052}
            - {name: gossip, containerPort: 7443, protocol: UDP}
            - {name: shards, containerPort: 7443, protocol: TCP}
          lifecycle:
            preStop:
              exec:
                command: [anvil, pod, stop]
          readinessProbe:
            httpGet: {path: /ready, port: api}
            periodSeconds: 5
            timeoutSeconds: 5
          startupProbe: # migrations can take a while
            httpGet: {path: /, port: api}
            periodSeconds: 5
            failureThreshold: 120
            terminationGracePeriodSeconds: 90
          livenessProbe:
            httpGet: {path: /, port: api}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 90
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: anvil
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: anvil}
