# The settings that depend on NODES. compose.yaml selects the entries.
services:
  # A new cluster waits for every listed node.
  size-3:
    environment:
      RAFTWERK_JOIN: ${JOIN:-node1.localhost:7901,node2.localhost:7902,node3.localhost:7903}
  size-5:
    environment:
      RAFTWERK_JOIN: ${JOIN:-node1.localhost:7901,node2.localhost:7902,node3.localhost:7903,node4.localhost:7904,node5.localhost:7905}

  # Nodes 4 and 5. Only an explicit NODES=3 removes them. Without NODES, an inactive profile makes
  # Compose neither start nor remove them.
  extra-3: { extends: size-3, scale: 0 }
  extra-5: { extends: size-5 }
  extra-unset: { extends: size-3, profiles: [extra] }
