# The default cluster with TLS, authentication and hourly backups. See docs/operate/containers.md.
#
#     (umask 077 && echo "ROOT_PASSWORD=$(openssl rand -hex 16)" >> .env)
#     docker volume create raftwerk-secure_tls
#     docker volume create raftwerk-secure_backups
#     docker compose up --detach
name: raftwerk-secure

# Without a password, `init` would fail and leave the nodes open to everyone, so start nothing.
x-required: ${ROOT_PASSWORD:?set it in the file .env}

x-settings: &settings
  RAFTWERK_ETCD_LISTEN: https://0.0.0.0:7878
  RAFTWERK_CONSOLE_URLS: https://127.0.0.1:7878
  # The first node to start generates the CA, and all nodes share it.
  RAFTWERK_TLS_DIR: /tls
  RAFTWERK_BACKUP_DIR: /backups
  RAFTWERK_BACKUP_INTERVAL: ${BACKUP_INTERVAL:-1h}
  # For `docker compose exec`.
  RAFTWERK_ENDPOINT: https://127.0.0.1:7878
  RAFTWERK_CACERT: /tls/ca.pem

x-secure: &secure
  volumes: ["tls:/tls", "backups:/backups"]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node1:
    <<: *secure
    extends: { file: ../../../compose.yaml, service: node1 }
    environment:
      <<: *settings
      RAFTWERK_LISTEN: https://0.0.0.0:7901
      RAFTWERK_ETCD_ADVERTISE: https://node1.localhost:7901
  node2:
    <<: *secure
    extends: { file: ../../../compose.yaml, service: node2 }
    environment:
      <<: *settings
      RAFTWERK_LISTEN: https://0.0.0.0:7902
      RAFTWERK_ETCD_ADVERTISE: https://node2.localhost:7902
  node3:
    <<: *secure
    extends: { file: ../../../compose.yaml, service: node3 }
    environment:
      <<: *settings
      RAFTWERK_LISTEN: https://0.0.0.0:7903
      RAFTWERK_ETCD_ADVERTISE: https://node3.localhost:7903
  node4:
    <<: *secure
    extends: { file: ../../../compose.yaml, service: node4 }
    environment:
      <<: *settings
      RAFTWERK_LISTEN: https://0.0.0.0:7904
      RAFTWERK_ETCD_ADVERTISE: https://node4.localhost:7904
  node5:
    <<: *secure
    extends: { file: ../../../compose.yaml, service: node5 }
    environment:
      <<: *settings
      RAFTWERK_LISTEN: https://0.0.0.0:7905
      RAFTWERK_ETCD_ADVERTISE: https://node5.localhost:7905

  # Enables authentication in a new cluster, and exits.
  init:
    image: ${RAFTWERK_IMAGE:-raftwerk}
    pull_policy: never
    command:
      - access
      - init
      - /run/secrets/root-password
      - --endpoint=https://node1:7878,https://node2:7878,https://node3:7878
      - --cacert=/tls/ca.pem
      - --timeout=60
    depends_on: [node1]
    # The first attempt fails if no node has generated the CA yet.
    restart: on-failure
    healthcheck: { disable: true }
    secrets: [root-password]
    volumes: ["tls:/tls:ro"]
    tmpfs: [/data]

secrets:
  root-password: { environment: ROOT_PASSWORD }

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  # External, so that `down --volumes` deletes neither the CA nor the backups.
  tls: { external: true, name: "${COMPOSE_PROJECT_NAME}_tls" }
  backups: { external: true, name: "${COMPOSE_PROJECT_NAME}_backups" }
