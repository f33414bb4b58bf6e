# Five members, each with its own disk and address. `tools/dev up` uses this file. To run it manually:
#   export STARLING_TOKEN=$(openssl rand -hex 32)
#   docker compose -f deploy/compose/compose.yaml up -d        (docker-compose with version 1)
# Node i serves Redis clients on 127.0.0.1:(7379 + 100 i), HTTP on 127.0.0.1:(7380 + 100 i).
# The nodes form one cluster with that join token. All are founders, so a node that loses its volume rejoins through any other.
# Clients are not authenticated, because only this host can reach the published ports.
x-node: &node
  image: ${STARLING_IMAGE:-starling:dev}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  stop_grace_period: 20s

x-common: &common
  STARLING_RESP_LISTEN: 0.0.0.0:7379
  STARLING_RESP_INSECURE_CLIENTS: "true"
  STARLING_ADMIN_LISTEN: 0.0.0.0:7380
  STARLING_PEERS_USE_PROXY: never  # Docker may pass the host's proxy into containers.

x-settings: &settings
  <<: *common
  STARLING_PEERS_TOKEN: "${STARLING_TOKEN:?export a random join token, for example from openssl rand -hex 32}"
  STARLING_PEERS_FOUNDERS: edge-a,edge-b,edge-c,edge-d,edge-e
  STARLING_PEERS_SEEDS: "${STARLING_NET:-10.213.79}.101:7381,\
    ${STARLING_NET:-10.213.79}.102:7381,\
    ${STARLING_NET:-10.213.79}.103:7381,\
    ${STARLING_NET:-10.213.79}.104:7381,\
    ${STARLING_NET:-10.213.79}.105:7381"

services:
  edge-a:
    <<: *node
    environment: {<<: *settings, STARLING_NAME: edge-a, STARLING_PEERS_LISTEN: "${STARLING_NET:-10.213.79}.101:7381"}
    networks: {peers: {ipv4_address: "${STARLING_NET:-10.213.79}.101"}}
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:7380:7380"]
    volumes: ["data-a:/var/lib/starling", "run-a:/run/starling"]
  edge-b:
    <<: *node
    environment: {<<: *settings, STARLING_NAME: edge-b, STARLING_PEERS_LISTEN: "${STARLING_NET:-10.213.79}.102:7381"}
    networks: {peers: {ipv4_address: "${STARLING_NET:-10.213.79}.102"}}
    ports: ["127.0.0.1:7479:7379", "127.0.0.1:7480:7380"]
    volumes: ["data-b:/var/lib/starling", "run-b:/run/starling"]
  edge-c:
    <<: *node
    environment: {<<: *settings, STARLING_NAME: edge-c, STARLING_PEERS_LISTEN: "${STARLING_NET:-10.213.79}.103:7381"}
    networks: {peers: {ipv4_address: "${STARLING_NET:-10.213.79}.103"}}
    ports: ["127.0.0.1:7579:7379", "127.0.0.1:7580:7380"]
    volumes: ["data-c:/var/lib/starling", "run-c:/run/starling"]
  edge-d:
    <<: *node
    environment: {<<: *settings, STARLING_NAME: edge-d, STARLING_PEERS_LISTEN: "${STARLING_NET:-10.213.79}.104:7381"}
    networks: {peers: {ipv4_address: "${STARLING_NET:-10.213.79}.104"}}
    ports: ["127.0.0.1:7679:7379", "127.0.0.1:7680:7380"]
    volumes: ["data-d:/var/lib/starling", "run-d:/run/starling"]
  edge-e:
    <<: *node
    environment: {<<: *settings, STARLING_NAME: edge-e, STARLING_PEERS_LISTEN: "${STARLING_NET:-10.213.79}.105:7381"}
    networks: {peers: {ipv4_address: "${STARLING_NET:-10.213.79}.105"}}
    ports: ["127.0.0.1:7779:7379", "127.0.0.1:7780:7380"]
    volumes: ["data-e:/var/lib/starling", "run-e:/run/starling"]
  # Starts only with `--profile satellite`, as an empty node without the token. The demo joins it as a satellite.
  shop:
    <<: *node
    profiles: [satellite]
    environment: {<<: *common, STARLING_NAME: shop, STARLING_PEERS_LISTEN: "${STARLING_NET:-10.213.79}.106:7381"}
    networks: {peers: {ipv4_address: "${STARLING_NET:-10.213.79}.106"}}
    ports: ["127.0.0.1:7879:7379", "127.0.0.1:7880:7380"]
    volumes: ["data-shop:/var/lib/starling", "run-shop:/run/starling"]

networks:
  peers:
    ipam: {config: [{subnet: "${STARLING_NET:-10.213.79}.0/24"}]}

volumes: {data-a: , run-a: , data-b: , run-b: , data-c: , run-c: , data-d: , run-d: , data-e: , run-e: , data-shop: , run-shop: }
