# The poll app on five nodes, with its polls spread over four ranges. See docs/use/poll.md.
#
#     docker compose up --detach   # open http://node1.localhost:7901/poll
#
# The page fails over to the members' URLs, so each URL must work from both sides. Browsers resolve
# `nodeN.localhost` to the published loopback port, and Docker resolves it to the container.
name: raftwerk-poll

x-settings: &settings
  RAFTWERK_DATA: /data
  RAFTWERK_JOIN: node1.localhost:7901,node2.localhost:7902,node3.localhost:7903,node4.localhost:7904,node5.localhost:7905
  RAFTWERK_EXPECT: 5
  RAFTWERK_AUTOPILOT_STABLE_MS: 2s
  RAFTWERK_AUTOPILOT_DEAD_MS: 10s
  # Each range holds a quarter of the random poll IDs. `poll0` is the first key after `poll/...`.
  RAFTWERK_RANGES: polls-2=poll/..poll/a,polls-a=poll/a..poll/i,polls-i=poll/i..poll/s,polls-s=poll/s..poll0

x-node: &node
  image: ${RAFTWERK_IMAGE:-raftwerk}
  # Use the local build, not an unrelated registry image with the same name.
  pull_policy: never
  command: [node]
  restart: unless-stopped
  stop_grace_period: 90s

services:
  node1:
    <<: *node
    build: ../../..
    environment:
      <<: *settings
      RAFTWERK_NAME: node1
      RAFTWERK_LISTEN: 0.0.0.0:7901
      RAFTWERK_ADVERTISE: node1.localhost:7901
      RAFTWERK_ENDPOINT: 127.0.0.1:7901
    networks: { default: { aliases: [node1.localhost] } }
    ports: ["127.0.0.1:7901:7901"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment:
      <<: *settings
      RAFTWERK_NAME: node2
      RAFTWERK_LISTEN: 0.0.0.0:7902
      RAFTWERK_ADVERTISE: node2.localhost:7902
      RAFTWERK_ENDPOINT: 127.0.0.1:7902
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
      RAFTWERK_ENDPOINT: 127.0.0.1:7903
    networks: { default: { aliases: [node3.localhost] } }
    ports: ["127.0.0.1:7903:7903"]
    volumes: ["node3:/data"]
  node4:
    <<: *node
    environment:
      <<: *settings
      RAFTWERK_NAME: node4
      RAFTWERK_LISTEN: 0.0.0.0:7904
      RAFTWERK_ADVERTISE: node4.localhost:7904
      RAFTWERK_ENDPOINT: 127.0.0.1:7904
    networks: { default: { aliases: [node4.localhost] } }
    ports: ["127.0.0.1:7904:7904"]
    volumes: ["node4:/data"]
  node5:
    <<: *node
    environment:
      <<: *settings
      RAFTWERK_NAME: node5
      RAFTWERK_LISTEN: 0.0.0.0:7905
      RAFTWERK_ADVERTISE: node5.localhost:7905
      RAFTWERK_ENDPOINT: 127.0.0.1:7905
    networks: { default: { aliases: [node5.localhost] } }
    ports: ["127.0.0.1:7905:7905"]
    volumes: ["node5:/data"]

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
