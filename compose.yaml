# A cluster of three or five nodes, without TLS or authentication. See docs/operate/containers.md.
#
#     docker compose up --detach           # the web console is at http://127.0.0.1:7878
#     NODES=5 docker compose up --detach   # the size lasts until you set NODES=3
#
# The console links to the members' URLs, so each URL must work from both sides. Browsers resolve
# `nodeN.localhost` to the published loopback port, and Docker resolves it to the container.
name: raftwerk

x-settings: &settings
  RAFTWERK_DATA: /data
  # Clients in other containers use port 7878 of any node. The alias `node` resolves to all of them.
  RAFTWERK_ETCD_LISTEN: 0.0.0.0:7878
  RAFTWERK_ALLOWED_HOSTS: node,node1,node2,node3,node4,node5
  # node1 is also published here, and its page continues on the others if it fails.
  RAFTWERK_CONSOLE_URLS: http://127.0.0.1:7878
  # The cluster never shrinks below this size, so a stopped node stays a member.
  RAFTWERK_EXPECT: ${NODES:-3}
  RAFTWERK_AUTOPILOT_STABLE_MS: 2s
  RAFTWERK_AUTOPILOT_DEAD_MS: 10s

x-node: &node
  image: ${RAFTWERK_IMAGE:-raftwerk}
  # Use the local build, not an unrelated registry image with the same name.
  pull_policy: never
  command: [node]
  extends: { file: deploy/compose/sizes-3-or-5.yaml, service: "size-${NODES:-unset}" }
  restart: unless-stopped
  stop_grace_period: 90s

x-extra-node: &extra-node
  <<: *node
  extends: { file: deploy/compose/sizes-3-or-5.yaml, service: "extra-${NODES:-unset}" }

# Ports are published on loopback only. The cluster keeps preemptible nodes a minority of every
# Raft group, so nodes 4 and 5 can be removed at any time.
services:
  node1:
    <<: *node
    build: .
    environment:
      <<: *settings
      RAFTWERK_NAME: node1
      RAFTWERK_LISTEN: 0.0.0.0:7901
      RAFTWERK_ADVERTISE: node1.localhost:7901
      RAFTWERK_ETCD_ADVERTISE: http://node1.localhost:7901
    networks: { default: { aliases: [node1.localhost] } }
    ports: ["127.0.0.1:7901:7901", "127.0.0.1:7878:7901"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment:
      <<: *settings
      RAFTWERK_NAME: node2
      RAFTWERK_LISTEN: 0.0.0.0:7902
      RAFTWERK_ADVERTISE: node2.localhost:7902
      RAFTWERK_ETCD_ADVERTISE: http://node2.localhost:7902
    networks: { default: { aliases: [node2.localhost] } }
    ports: ["127.0.0.1:7902:7902"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment:
      <<: *settings
      RAFTWERK_NAME: node3
      RAFTWERK_LISTEN: 0.0.0.0:7903
      RAFTWERK_ADVERTISE: node3.localhost:7903
      RAFTWERK_ETCD_ADVERTISE: http://node3.localhost:7903
    networks: { default: { aliases: [node3.localhost] } }
    ports: ["127.0.0.1:7903:7903"]
    volumes: ["node3:/data"]
  node4:
    <<: *extra-node
    environment:
      <<: *settings
      RAFTWERK_NAME: node4
      RAFTWERK_LISTEN: 0.0.0.0:7904
      RAFTWERK_ADVERTISE: node4.localhost:7904
      RAFTWERK_ETCD_ADVERTISE: http://node4.localhost:7904
      RAFTWERK_PREEMPTIBLE: "true"
    networks: { default: { aliases: [node4.localhost] } }
    ports: ["127.0.0.1:7904:7904"]
    volumes: ["node4:/data"]
  node5:
    <<: *extra-node
    environment:
      <<: *settings
      RAFTWERK_NAME: node5
      RAFTWERK_LISTEN: 0.0.0.0:7905
      RAFTWERK_ADVERTISE: node5.localhost:7905
      RAFTWERK_ETCD_ADVERTISE: http://node5.localhost:7905
      RAFTWERK_PREEMPTIBLE: "true"
    networks: { default: { aliases: [node5.localhost] } }
    ports: ["127.0.0.1:7905:7905"]
    volumes: ["node5:/data"]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
