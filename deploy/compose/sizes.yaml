# Whether nodes 4 and 5 run, for each valid value of NODES. compose.yaml selects one entry.
services:
  size-3: { scale: 0 }
  size-5: { scale: 1 }
