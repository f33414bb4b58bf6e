# One satellite, which mirrors its scope from a cluster elsewhere. README.md says how to create its secret. Then run:
#   STARLING_NAME=s17 docker compose -f deploy/compose/satellite.yaml up -d        (docker-compose with version 1)
# It serves Redis clients on 127.0.0.1:7379 and HTTP on 127.0.0.1:7380, and needs no port for its upstream.
# Clients are not authenticated, because only this host can reach the published ports.
services:
  starling:
    image: ${STARLING_IMAGE:-starling:dev}
    command: [--config, /run/secrets/settings]
    secrets: [settings]
    environment:
      STARLING_NAME: "${STARLING_NAME:?export the name of this satellite}"
      STARLING_RESP_LISTEN: 0.0.0.0:7379
      STARLING_RESP_INSECURE_CLIENTS: "true"
      STARLING_ADMIN_LISTEN: 0.0.0.0:7380
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:7380:7380"]
    volumes: ["data:/var/lib/starling", "run:/run/starling"]
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    tmpfs: [/tmp]
    stop_grace_period: 20s

# A file, because `docker inspect` would show an invitation in the environment.
secrets:
  settings: {file: "${STARLING_SETTINGS:-/etc/starling/satellite.toml}"}

volumes: {data: , run: }
