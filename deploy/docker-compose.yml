# A three-member replica set on one machine, with an administrator named `root`. Generate its password and the
# members' shared key once, and start the set:
#
#     printf 'QUIRE_PASSWORD=%s\nQUIRE_KEY=%s\n' $(openssl rand -hex 16) $(openssl rand -hex 64) > deploy/.env
#     docker compose -f deploy/docker-compose.yml up -d
#
# To change the password later, use the shell; no file needs to be updated:
#
#     db.getSiblingDB("admin").changeUserPassword("root", passwordPrompt())
#
# The set initiates itself once, when all three members are reachable and empty. After that, each member reads the
# configuration from its own data, so it can be restarted, recreated or moved.
#
# Services on this file's network connect with:
#
#     mongodb://root:PASSWORD@quire1:27017,quire2:27018,quire3:27019/?replicaSet=rs0
#
# Programs on the host use the same URI, with the line `127.0.0.1 quire1 quire2 quire3` in /etc/hosts.
# The members' consoles are at http://localhost:9216, :9217 and :9218.
# Connections are not encrypted. Enable TLS (docs/src/security/tls.md) before publishing a port beyond 127.0.0.1.

x-quired: &quired
  image: ${QUIRE_IMAGE:-quire}
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  environment:
    QUIRE_REPLICATION_REPL_SET_NAME: rs0
    # The first member in this list initiates the set.
    QUIRE_REPLICATION_INITIATE: quire1:27017,quire2:27018,quire3:27019
    QUIRE_SECURITY_KEY: ${QUIRE_KEY:?set the shared key; see the top of this file}
    QUIRE_NET_HTTP_BIND_IP: 0.0.0.0
    # Created only if no user exists.
    MONGO_INITDB_ROOT_USERNAME: root
    MONGO_INITDB_ROOT_PASSWORD: ${QUIRE_PASSWORD:?set the root password; see the top of this file}
  restart: unless-stopped
  # Allows time to step down and flush.
  stop_grace_period: 2m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  quire1:
    <<: *quired
    hostname: quire1
    command: ["--port", "27017"]
    ports: ["127.0.0.1:${QUIRE_PORT_1-27017}:27017", "127.0.0.1:${QUIRE_HTTP_PORT_1-9216}:9216"]
    volumes: ["quire1:/data/db"]

  quire2:
    <<: *quired
    hostname: quire2
    command: ["--port", "27018"]
    ports: ["127.0.0.1:${QUIRE_PORT_2-27018}:27018", "127.0.0.1:${QUIRE_HTTP_PORT_2-9217}:9216"]
    volumes: ["quire2:/data/db"]

  quire3:
    <<: *quired
    hostname: quire3
    command: ["--port", "27019"]
    ports: ["127.0.0.1:${QUIRE_PORT_3-27019}:27019", "127.0.0.1:${QUIRE_HTTP_PORT_3-9218}:9216"]
    volumes: ["quire3:/data/db"]

volumes:
  quire1:
  quire2:
  quire3:
