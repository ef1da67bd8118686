# Three nodes that replicate their own database. docs/deploy/containers.md explains how to start them.
#
# The project name keeps the containers and volumes apart from those of the other files in this folder.
name: anvil-cluster

x-node: &node
  image: anvil
  pull_policy: never
  entrypoint: [anvil]
  init: true
  depends_on:
    prepare: {condition: service_completed_successfully}
  environment:
    STORAGE_PATH: /data
    WORKERS: "2"
    # Refuse writes that could be stored on one node only.
    MIN_PROFILE: 1+1
    ADMIN_LISTEN_ADDR: 0.0.0.0:50052
    PUBLIC_API_ADDR: ${PUBLIC_API_ADDR:-http://127.0.0.1:50051}
    ROOT_USER: ${ROOT_USER:?}
    ROOT_PASSWORD: ${ROOT_PASSWORD:?}
    DEFAULT_BUCKETS: ${DEFAULT_BUCKETS:-}
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  shm_size: 256m
  healthcheck:
    # Unlike `anvil healthcheck`, this also waits until the cluster accepts uploads.
    test: [CMD, curl, --fail, --silent, --noproxy, "*", "http://127.0.0.1:50051/minio/health/cluster"]
    start_period: 5m
  restart: unless-stopped
  # Requests in progress get DRAIN_SECONDS, and then the database stops.
  stop_grace_period: 120s

services:
  # Builds the image, and makes the volume for the join tokens writable for the nodes.
  prepare:
    build: ../..
    image: anvil
    user: root
    entrypoint: [chown, "anvil:anvil", /tokens]
    network_mode: none
    healthcheck: {disable: true}
    volumes: ["tokens:/tokens"]

  # On a node that is already a member, init and join only start it.
  anvil1:
    <<: *node
    hostname: anvil1
    command: cluster init --address anvil1 --token-file /tokens/anvil2 --token-file /tokens/anvil3
    ports: ["${ANVIL_BIND:-127.0.0.1}:50051:50051", "127.0.0.1:50052:50052"]
    volumes: ["node1:/data", "tokens:/tokens"]
  anvil2:
    <<: *node
    hostname: anvil2
    command: cluster join --address anvil2 --token-file /tokens/anvil2
    ports: ["${ANVIL_BIND:-127.0.0.1}:50061:50051", "127.0.0.1:50062:50052"]
    volumes: ["node2:/data", "tokens:/tokens"]
  anvil3:
    <<: *node
    hostname: anvil3
    command: cluster join --address anvil3 --token-file /tokens/anvil3
    ports: ["${ANVIL_BIND:-127.0.0.1}:50071:50051", "127.0.0.1:50072:50052"]
    volumes: ["node3:/data", "tokens:/tokens"]

volumes:
  node1:
  node2:
  node3:
  tokens:
