# What the chart in deploy/helm makes by default, for clusters without Helm: three nodes. They need an image of the
# Dockerfile that the cluster can pull, a PostgreSQL with the databases anvil_global and anvil_regional, and their secrets:
#
#     kubectl create secret generic anvil --from-literal=POSTGRES_PASSWORD=... \
#         --from-literal=JWT_SECRET="$(openssl rand -hex 32)" --from-literal=CLUSTER_SECRET="$(openssl rand -hex 32)" \
#         --from-literal=ANVIL_SECRET_ENCRYPTION_KEY="$(openssl rand -hex 32)"
#     kubectl apply -f anvil.yaml
#
# Keep a copy of the secret: without its ANVIL_SECRET_ENCRYPTION_KEY no object can be decrypted. The first tenant
# and app are made by commands (docs/deploy/cluster.md):  kubectl exec anvil-0 -- anvil admin tenants create --name acme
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
      labels: {app: anvil}
    spec:
      serviceAccountName: anvil
      # Longer than DRAIN_NOTICE_SECONDS and DRAIN_SECONDS, so that in-flight requests can finish.
      terminationGracePeriodSeconds: 60
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}
      # Spread the nodes over machines where possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: anvil}
      containers:
        - name: anvil
          image: anvil # CHANGE: where the cluster pulls it from
          imagePullPolicy: IfNotPresent
          env:
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: anvil, key: POSTGRES_PASSWORD}}
            - name: JWT_SECRET
              valueFrom: {secretKeyRef: {name: anvil, key: JWT_SECRET}}
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: anvil, key: CLUSTER_SECRET}}
            - name: ANVIL_SECRET_ENCRYPTION_KEY
              valueFrom: {secretKeyRef: {name: anvil, key: ANVIL_SECRET_ENCRYPTION_KEY}}
            - name: GLOBAL_DATABASE_URL # CHANGE: the server's name, here and below
              value: postgresql://anvil:$(POSTGRES_PASSWORD)@postgres/anvil_global
            - name: REGIONAL_DATABASE_URL
              value: postgresql://anvil:$(POSTGRES_PASSWORD)@postgres/anvil_regional
            - {name: CLUSTER_KUBERNETES_SELECTOR, value: kubernetes.io/service-name=anvil-nodes}
            - {name: CLUSTER_LISTEN_ADDR, value: /ip4/0.0.0.0/udp/7443/quic-v1}
            - {name: API_LISTEN_ADDR, value: "0.0.0.0:50051"}
            - {name: STORAGE_PATH, value: /data/store}
            - {name: MIN_PROFILE, value: 1+1} # refuse writes without redundancy; remove it for fewer than three nodes
            - {name: DRAIN_NOTICE_SECONDS, value: "10"}
            - {name: WORKERS, value: "2"}
          ports:
            - {name: api, containerPort: 50051}
            - {name: gossip, containerPort: 7443, protocol: UDP}
            - {name: shards, containerPort: 7443, protocol: TCP}
          readinessProbe:
            httpGet: {path: /ready, port: api}
            periodSeconds: 5
            timeoutSeconds: 5
          startupProbe: # migrations can take a while
            httpGet: {path: /, port: api}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /, port: api}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /data}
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
