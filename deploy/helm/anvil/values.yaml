# The image of the Dockerfile, where the cluster pulls it from.
image: anvil
imagePullPolicy: IfNotPresent

# Nodes. One of three may fail, two of six (docs/design/durability.md).
replicas: 3
# Disks of a node; each is a store.
disks: 1
diskSize: 100Gi
storageClass: ""

# A secret with POSTGRES_PASSWORD, JWT_SECRET, CLUSTER_SECRET and ANVIL_SECRET_ENCRYPTION_KEY.
secret: anvil
# $(POSTGRES_PASSWORD) is replaced.
globalDatabaseUrl: postgresql://anvil:$(POSTGRES_PASSWORD)@postgres/anvil_global
regionalDatabaseUrl: postgresql://anvil:$(POSTGRES_PASSWORD)@postgres/anvil_regional

# HTTPS on the API and console ports (docs/deploy/tls.md).
tls:
  # A secret with tls.crt, tls.key and optionally ca.crt, as cert-manager writes it. Renewals need no restart.
  secret: ""
  # If false, the nodes serve plain HTTP too, while clients move to HTTPS.
  required: true

# More options of docs/reference/options.md, as texts: {S3_DOMAINS: s3.example.com}
# With three or more nodes MIN_PROFILE defaults to 1+1: writes without redundancy are refused.
options:
  WORKERS: "2"
  DRAIN_NOTICE_SECONDS: "10"
# Of a node: {requests: {cpu: "2", memory: 2Gi}}
resources: {}

# Adds nodes under load. One that is no longer needed first gives its shards to the others. Its volume stays; when it is
# needed again, this lets it store shards: anvil admin nodes drain --cancel --node anvil-7
autoscaling:
  enabled: false
  # With 4+2 a node can leave while seven are there.
  minReplicas: 7
  maxReplicas: 20
  cpuPercent: 70

# Needs the Prometheus operator.
serviceMonitor: false
