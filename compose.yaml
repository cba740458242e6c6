# Three nodes on one machine, to try out or to test against. For production run one node a machine, with
# certificates between them (docs/operate/production.md).
#
#   docker compose up -d --wait
#   docker compose exec banyan1 banyanctl status
#   mosquitto_sub -p 1883 -t '#' -v          # nodes: 1883, 1884, 1885; HTTP: 8080, 8081, 8082

x-node: &node
  image: banyan
  restart: unless-stopped
  # Longer than a node takes to drain and to stop in order.
  stop_grace_period: 25s
  # The memory of each node, such as 512M; 0: no limit. A node reads the limit of its container, and stays within it.
  mem_limit: ${BANYAN_MEMORY_BYTES:-0}
  read_only: true
  # For imports and exports with banyanctl.
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  BANYAN_MQTT: 0.0.0.0:1883
  BANYAN_HTTP: 0.0.0.0:8080
  BANYAN_PEER: 0.0.0.0:7400
  # The listed nodes create a cluster. Later, a node with an empty volume joins it, and an unlisted node leaves.
  BANYAN_NODES: banyan1:7400,banyan2:7400,banyan3:7400
  BANYAN_JOIN_SECRET: ${BANYAN_JOIN_SECRET:-only for trying it out}
  # The web pages that may use the nodes: those of local development servers.
  BANYAN_CORS_ORIGINS: http://localhost:*,http://127.0.0.1:*
  BANYAN_DRAIN_ON_STOP_S: "10"
  # There are no users yet, and this network is the containers' own: whoever reaches a port may do everything.
  BANYAN_ALLOW_ANONYMOUS: "true"
  BANYAN_INSECURE_PEERS: "true"

services:
  banyan1:
    <<: *node
    # Only one service builds the image: concurrent builds of one tag can fail.
    build: .
    environment: { <<: *settings, BANYAN_PEER_ADVERTISE: "banyan1:7400" }
    volumes: [data1:/var/lib/banyan]
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8080:8080"]
  banyan2:
    <<: *node
    pull_policy: never
    environment: { <<: *settings, BANYAN_PEER_ADVERTISE: "banyan2:7400" }
    volumes: [data2:/var/lib/banyan]
    ports: ["127.0.0.1:1884:1883", "127.0.0.1:8081:8080"]
  banyan3:
    <<: *node
    pull_policy: never
    environment: { <<: *settings, BANYAN_PEER_ADVERTISE: "banyan3:7400" }
    volumes: [data3:/var/lib/banyan]
    ports: ["127.0.0.1:1885:1883", "127.0.0.1:8082:8080"]

volumes:
  data1:
  data2:
  data3:
