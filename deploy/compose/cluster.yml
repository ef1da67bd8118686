# Six nodes and one PostgreSQL, for testing. The database is a single point of failure; three-nodes.yaml replicates it.
# Without ANVIL_BIND, S3 and /metrics are published on all interfaces, without TLS.
#
#     cd deploy/compose
#     for name in JWT_SECRET ANVIL_SECRET_ENCRYPTION_KEY CLUSTER_SECRET POSTGRES_PASSWORD; do
#         echo "$name=$(openssl rand -hex 32)"
#     done > .env
#     echo ANVIL_BIND=127.0.0.1 >> .env
#     docker compose -f cluster.yml up -d
#
# Keep .env: without its ANVIL_SECRET_ENCRYPTION_KEY no object can be decrypted. The first tenant and app are made
# by commands (docs/deploy/own-postgresql.md):  docker compose -f cluster.yml exec anvil1 anvil admin tenants create --name acme
x-node: &node
  build: ../..
  image: anvil
  depends_on:
    postgres:
      condition: service_healthy
  restart: unless-stopped
  # Longer than DRAIN_SECONDS, so that in-flight requests can finish.
  stop_grace_period: 60s

x-options: &options
  # What all nodes share.
  GLOBAL_DATABASE_URL: postgresql://anvil:${POSTGRES_PASSWORD:?}@postgres/anvil_global
  REGIONAL_DATABASE_URL: postgresql://anvil:${POSTGRES_PASSWORD:?}@postgres/anvil_regional
  JWT_SECRET: ${JWT_SECRET:?}
  ANVIL_SECRET_ENCRYPTION_KEY: ${ANVIL_SECRET_ENCRYPTION_KEY:?}
  CLUSTER_SECRET: ${CLUSTER_SECRET:?}
  STORAGE_PATH: /data
  WORKERS: "2"
  # Refuse writes that could be stored on one node only.
  MIN_PROFILE: 1+1
  API_LISTEN_ADDR: 0.0.0.0:50051
  CLUSTER_LISTEN_ADDR: /ip4/0.0.0.0/udp/7443/quic-v1
  # One reachable node is enough; the list may contain the node itself.
  BOOTSTRAP_ADDRS: /dns4/anvil1/udp/7443/quic-v1,/dns4/anvil2/udp/7443/quic-v1

services:
  postgres:
    # postgres:18 with pgvector. Keep the Debian release, because its collations determine the order of indexes.
    image: pgvector/pgvector:pg18-trixie
    environment:
      POSTGRES_USER: anvil
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?}
      POSTGRES_DB: anvil_global
    # Six nodes with two workers each open some 600 at most.
    command: ["postgres", "-c", "max_connections=1000", "-c", "autovacuum_naptime=15s"]
    volumes:
      - postgres:/var/lib/postgresql
      - ./regional.sql:/docker-entrypoint-initdb.d/regional.sql:ro
    healthcheck:
      test: ["CMD", "pg_isready", "--username", "anvil", "--dbname", "anvil_regional", "--host", "127.0.0.1"]
      interval: 2s
      retries: 60
    restart: unless-stopped

  anvil1:
    <<: *node
    environment: {<<: *options, INIT_CLUSTER: "true", PUBLIC_CLUSTER_ADDRS: /dns4/anvil1/udp/7443/quic-v1}
    ports: ["${ANVIL_BIND:+${ANVIL_BIND}:}50051:50051"]
    volumes: ["data1:/data"]
  anvil2:
    <<: *node
    environment: {<<: *options, PUBLIC_CLUSTER_ADDRS: /dns4/anvil2/udp/7443/quic-v1}
    ports: ["${ANVIL_BIND:+${ANVIL_BIND}:}50061:50051"]
    volumes: ["data2:/data"]
  anvil3:
    <<: *node
    environment: {<<: *options, PUBLIC_CLUSTER_ADDRS: /dns4/anvil3/udp/7443/quic-v1}
    ports: ["${ANVIL_BIND:+${ANVIL_BIND}:}50071:50051"]
    volumes: ["data3:/data"]
  anvil4:
    <<: *node
    environment: {<<: *options, PUBLIC_CLUSTER_ADDRS: /dns4/anvil4/udp/7443/quic-v1}
    ports: ["${ANVIL_BIND:+${ANVIL_BIND}:}50081:50051"]
    volumes: ["data4:/data"]
  anvil5:
    <<: *node
    environment: {<<: *options, PUBLIC_CLUSTER_ADDRS: /dns4/anvil5/udp/7443/quic-v1}
    ports: ["${ANVIL_BIND:+${ANVIL_BIND}:}50091:50051"]
    volumes: ["data5:/data"]
  anvil6:
    <<: *node
    environment: {<<: *options, PUBLIC_CLUSTER_ADDRS: /dns4/anvil6/udp/7443/quic-v1}
    ports: ["${ANVIL_BIND:+${ANVIL_BIND}:}50101:50051"]
    volumes: ["data6:/data"]

volumes:
  postgres:
  data1:
  data2:
  data3:
  data4:
  data5:
  data6:
