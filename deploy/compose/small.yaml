# One node with its embedded database:  docker compose -f deploy/compose/small.yaml up --wait
# The credentials it makes:  docker compose -f deploy/compose/small.yaml exec anvil cat /data/credentials.env
services:
  anvil:
    build: ../..
    image: anvil
    environment:
      STORAGE_PATH: /data
      API_LISTEN_ADDR: 0.0.0.0:50051
      # The console, for this machine only (see ports).
      ADMIN_LISTEN_ADDR: 0.0.0.0:50052
      PUBLIC_API_ADDR: http://127.0.0.1:50051
    ports:
      - "50051:50051"
      - "127.0.0.1:50052:50052"
    volumes:
      - data:/data
    restart: unless-stopped
    # Longer than DRAIN_SECONDS, so that in-flight requests can finish.
    stop_grace_period: 60s
volumes:
  data:
