# A cluster of three or five nodes, without TLS or authentication. See docs/operate/containers.md.
#
#     docker compose up --detach           # the web console is at http://127.0.0.1:7878
#     NODES=5 docker compose up --detach
name: raftwerk

x-settings: &settings
  RAFTWERK_DATA: /data
  RAFTWERK_LISTEN: 0.0.0.0:7878
  # The alias `node` resolves to all running nodes.
  RAFTWERK_JOIN: node:7878
  # The cluster never shrinks below this size, so a stopped node stays a member.
  RAFTWERK_EXPECT: ${NODES:-3}
  RAFTWERK_AUTOPILOT_STABLE_MS: 2s
  RAFTWERK_AUTOPILOT_DEAD_MS: 10s

x-node: &node
  image: ${RAFTWERK_IMAGE:-raftwerk}
  # Use the local build, not an unrelated registry image with the same name.
  pull_policy: never
  command: [node]
  networks: { default: { aliases: [node] } }
  restart: unless-stopped
  stop_grace_period: 30s

# A profile would hide these nodes from `stop` and `down`, so they are scaled to zero instead.
x-extra-node: &extra-node
  <<: *node
  extends: { file: deploy/compose/sizes.yaml, service: "size-${NODES:-3}" }

# Ports are published on loopback only. The cluster keeps preemptible nodes a minority of every
# Raft group, so nodes 4 and 5 can be removed at any time.
services:
  node1:
    <<: *node
    build: .
    environment: { <<: *settings, RAFTWERK_ADVERTISE: "node1:7878" }
    ports: ["127.0.0.1:7901:7878", "127.0.0.1:7878:7878"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment: { <<: *settings, RAFTWERK_ADVERTISE: "node2:7878" }
    ports: ["127.0.0.1:7902:7878"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment: { <<: *settings, RAFTWERK_ADVERTISE: "node3:7878" }
    ports: ["127.0.0.1:7903:7878"]
    volumes: ["node3:/data"]
  node4:
    <<: *extra-node
    environment: { <<: *settings, RAFTWERK_ADVERTISE: "node4:7878", RAFTWERK_PREEMPTIBLE: "true" }
    ports: ["127.0.0.1:7904:7878"]
    volumes: ["node4:/data"]
  node5:
    <<: *extra-node
    environment: { <<: *settings, RAFTWERK_ADVERTISE: "node5:7878", RAFTWERK_PREEMPTIBLE: "true" }
    ports: ["127.0.0.1:7905:7878"]
    volumes: ["node5:/data"]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
