# A cluster that grows and shrinks; see docs/operate/containers.md.
#
#     cargo xtask image
#     docker compose up --detach --scale node=5
#     xdg-open http://$(docker compose port node 7878)
name: raftwerk

services:
  node:
    image: ${RAFTWERK_IMAGE:-raftwerk}
    # Use the local build, not an unrelated registry image with the same name.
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
      # Set it to an empty string for an unsharded cluster.
      RAFTWERK_RANGES: ${RAFTWERK_RANGES-a-f=a..g,g-m=g..n,n-s=n..t,t-z=t..}
    deploy:
      replicas: 3
    restart: unless-stopped
    # Allow time to drain replicas before leaving.
    stop_grace_period: 90s
    # Authentication is disabled, so publish on loopback only. Docker chooses the ports.
    ports: ["127.0.0.1::7878"]
    # An anonymous volume, because all containers would share a named one.
    volumes: ["/data"]
