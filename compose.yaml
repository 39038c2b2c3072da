# A cluster that grows and shrinks; see docs/docker.md.
#
#     cargo xtask image
#     docker compose up --detach --scale node=5
#     xdg-open http://$(docker compose port node 7878)
name: raftwerk

services:
  node:
    image: ${RAFTWERK_IMAGE:-raftwerk}
    # It is built here; a registry may have another image of this name.
    pull_policy: never
    command:
      - node
      - --data=/data
      - --listen=0.0.0.0:7878
      - --join=node:7878
      - --expect=3
      - --leave
      - --autopilot-stable-ms=2000
    environment:
      # Set it to nothing for a cluster of one group.
      RAFTWERK_RANGES: ${RAFTWERK_RANGES-a-f=a..g,g-m=g..n,n-s=n..t,t-z=t..}
    deploy:
      replicas: 3
    restart: unless-stopped
    # A node that leaves gives its replicas away first.
    stop_grace_period: 90s
    # Nodes ask for no password, so only this machine may connect. Docker chooses the ports.
    ports: ["127.0.0.1::7878"]
    # One for each container: a volume with a name would be shared.
    volumes: ["/data"]
