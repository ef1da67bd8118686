# docs/deploy/containers.md explains how to install and upgrade the chart.

# No image is published: build the Dockerfile, and push it to your registry or load it into your cluster as "anvil".
image: anvil
imagePullPolicy: IfNotPresent
# For example: [{name: registry-login}]
imagePullSecrets: []

# The number of nodes. One of three may fail (docs/design/durability.md). If it is not set, a release keeps its nodes,
# and a new one gets one node, or three with cloudNativePG or your own PostgreSQL.
replicas: null
# The volumes of each node. Kubernetes does not allow changing these three values after the installation.
disks: 1
diskSize: 100Gi
storageClass: ""

# A Secret with JWT_SECRET, CLUSTER_SECRET and ANVIL_SECRET_ENCRYPTION_KEY, and with POSTGRES_PASSWORD for your own
# PostgreSQL. Its optional keys ROOT_USER and ROOT_PASSWORD set the first S3 key and console user.
# With the embedded database, the Secret and all of its keys are optional, and what it lacks is generated.
secret: anvil

# The nodes run their own database, unless you enable cloudNativePG or set both URLs. The choice cannot be changed.
# Kubernetes substitutes $(POSTGRES_PASSWORD), as in
# postgresql://anvil:$(POSTGRES_PASSWORD)@db.example.com/anvil_global
globalDatabaseUrl: ""
regionalDatabaseUrl: ""

# PostgreSQL with synchronous replication and automatic failover. Needs the CloudNativePG operator 1.28 or newer.
cloudNativePG:
  enabled: false
  instances: 3
  # The image must include pgvector, as the "standard" images do.
  image: ghcr.io/cloudnative-pg/postgresql:18-standard-trixie
  diskSize: 20Gi
  storageClass: ""
  resources:
    requests: {cpu: 500m, memory: 2Gi}
  # Merged over the Cluster's spec, for example: {postgresql: {parameters: {shared_buffers: 2GB}}}
  spec: {}

# The content of a file for `anvil apply` (docs/operate/automate.md), as values or as text. A Job applies it after every
# installation and upgrade. Its secrets come from extraEnv and extraVolumes.
configuration: null

bootstrap:
  # Buckets that exist before a node is ready, for example: [photos, "assets:download"]
  buckets: []
  # Shell commands that a Job runs once after the installation, for example: [anvil admin tenants create --name acme]
  commands: []

# machine: no two nodes share a machine.
# zone: in addition, nodes and shards are spread over zones. Needs Kubernetes 1.35 or newer.
# none: nodes may share a machine, as in a trial on one machine.
# The default is machine. Only a release whose pods already share a machine keeps none, so that they stay schedulable.
failureDomain: ""
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# HTTPS on the nodes' API and console ports (docs/deploy/tls.md).
tls:
  # A Secret with tls.crt, tls.key and optionally ca.crt, as cert-manager writes it. Renewals need no restart.
  secret: ""
  # If false, the nodes serve plain HTTP too, while clients move to HTTPS.
  required: true

# The Service for S3 and gRPC.
service:
  # ClusterIP if empty, NodePort or LoadBalancer.
  type: ""
  annotations: {}

# The Ingress for S3. It is created if host is set.
ingress:
  host: ""
  className: ""
  # The Secret with the host's certificate. Without it, the Ingress serves plain HTTP.
  tlsSecret: ""
  annotations: {}
  # Keeps /metrics private. This also makes a bucket named "metrics" unusable through the Ingress.
  hideMetrics: true

console:
  # If false, there is no console Service, and the console is reachable only with kubectl port-forward.
  enabled: true
  ingress:
    host: ""
    className: ""
    tlsSecret: ""
    annotations: {}

# Restricts incoming connections. The cluster port then accepts only this release's nodes.
networkPolicy:
  enabled: false
  # The peers that may reach each port, by default all pods of the namespace. An empty list admits none.
  apiFrom: [{podSelector: {}}]
  consoleFrom: [{podSelector: {}}]

# Options of docs/reference/options.md, as strings. They override the options that the chart derives.
# Writes without redundancy are refused unless MIN_PROFILE is 1+0, so two nodes do not write while one of them is down.
options:
  WORKERS: "2"
  DRAIN_NOTICE_SECONDS: "10"
# Environment variables in Kubernetes syntax, for options that come from a Secret.
extraEnv: []
# For example, the certificate authority of your database or a backup folder.
extraVolumes: []
extraVolumeMounts: []

# The resources of a node. If empty, a node requests 250m CPU and 1Gi of memory, which suits two workers.
resources: {}

podAnnotations: {}
podLabels: {}
serviceAccountAnnotations: {}
# Fields that replace those of the chart, which meet the "restricted" Pod Security Standard.
podSecurityContext: {}
securityContext: {}

# Adds nodes under load. A node that is no longer needed first moves its shards to the others, and its volume is kept.
autoscaling:
  enabled: false
  # With the profile 4+2, a node can leave only while there are at least seven.
  minReplicas: 7
  maxReplicas: 20
  cpuPercent: 70

# Needs the Prometheus operator.
serviceMonitor: false
