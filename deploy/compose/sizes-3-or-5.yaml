# The settings that depend on NODES. compose.yaml selects the entries.
# For any other size, the error of Compose shows this file's name.
services:
  # A new cluster waits for every listed node.
  size-3:
    environment:
      RAFTWERK_JOIN: node1.localhost:7901,node2.localhost:7902,node3.localhost:7903
    networks: { default: { aliases: [node] } }
  size-5:
    environment:
      RAFTWERK_JOIN: node1.localhost:7901,node2.localhost:7902,node3.localhost:7903,node4.localhost:7904,node5.localhost:7905
    networks: { default: { aliases: [node] } }
  size-unset:
    extends: size-3
    environment: { RAFTWERK_KEEP_SIZE: "true" }

  # Nodes 4 and 5.
  extra-3: { extends: size-3, scale: 0 }
  extra-5: { extends: size-5 }
  # Compose does not remember NODES, so these nodes start, and stand by unless they are members.
  # Scaling them to zero would let `up` remove them, and a profile would hide them from `stop` and
  # `down`. A node that stands by must neither fail `up --wait` nor get requests for `node`.
  extra-unset:
    environment:
      RAFTWERK_JOIN: node1.localhost:7901,node2.localhost:7902,node3.localhost:7903
      RAFTWERK_KEEP_SIZE: "true"
    healthcheck: { disable: true }
