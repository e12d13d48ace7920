# A Redis Cluster for redlock: three masters with a replica each, on 127.0.0.1:7101 to 7106.
#
#   go run ./docker/build-image                                              # once; needs redis-server here, and no registry
#   docker compose -p redlock-cluster -f docker/compose-cluster.yaml up -d   # or docker-compose, from 1.27 on
#   export REDLOCK_NODES='redis+cluster://127.0.0.1:7101?addr=127.0.0.1:7102&addr=127.0.0.1:7103'
#   go run ./cmd/redlock doctor                                              # the cluster forms within some seconds
#   docker compose -p redlock-cluster -f docker/compose-cluster.yaml down -v # -v: with the data
#
# Variables:
#   REDLOCK_IMAGE   another image instead of the one built here, such as redis:7.4 or valkey/valkey:8
#   REDLOCK_PORTS   all digits of the ports but the last; 1710 gives 17101 to 17106
#
# This is for one machine. In production each server has a machine of its own, and
# the flags below "x-server" are what to take along.

x-server: &server
  image: &image ${REDLOCK_IMAGE:-redlock-redis:local}
  # YAML cannot join lists, so the common flags are here, and "command" adds the port.
  entrypoint:
    - redis-server
    - --cluster-enabled
    - "yes"
    # With "yes", the default, all masters refuse commands while one of them awaits its
    # failover. Locks need only most of the masters.
    - --cluster-require-full-coverage
    - "no"
    # After a failover, the new master votes 1.5 times this much later than a restarted
    # standalone master would, plus 2 s. The default is 15000.
    - --cluster-node-timeout
    - "5000"
    # A master that evicts a key sits out a quarantine.
    - --maxmemory
    - 256mb
    - --maxmemory-policy
    - noeviction
    # compose.yaml explains this choice.
    - --appendonly
    - "yes"
    - --appendfsync
    - everysec
    - --save
    - ""
    # The first sync of a replica gives its master a new identity, which starts a
    # quarantine. By default that happens 5 s after the cluster has formed.
    - --repl-diskless-sync-delay
    - "0"
    # The ports are open to this machine only. Before you open them further, set a
    # password or an ACL user (docs/servers.md).
    - --protected-mode
    - "no"
  # The owner of /data. The official images change to it in the entrypoint that is replaced here.
  user: "999"
  network_mode: service:network
  restart: unless-stopped

x-healthcheck: &healthcheck
  interval: 2s
  timeout: 1s
  retries: 5

services:
  # A cluster sends its clients to the addresses by which its servers know each other. So all
  # servers share the network of this idle container, where 127.0.0.1 has the same ports as on
  # the host. It is not one of them, so that each of them can be killed.
  network:
    image: *image
    command: [--port, "0", --unixsocket, /data/idle.sock, --save, ""]
    ports:
      - "127.0.0.1:${REDLOCK_PORTS:-710}1:${REDLOCK_PORTS:-710}1"
      - "127.0.0.1:${REDLOCK_PORTS:-710}2:${REDLOCK_PORTS:-710}2"
      - "127.0.0.1:${REDLOCK_PORTS:-710}3:${REDLOCK_PORTS:-710}3"
      - "127.0.0.1:${REDLOCK_PORTS:-710}4:${REDLOCK_PORTS:-710}4"
      - "127.0.0.1:${REDLOCK_PORTS:-710}5:${REDLOCK_PORTS:-710}5"
      - "127.0.0.1:${REDLOCK_PORTS:-710}6:${REDLOCK_PORTS:-710}6"
    restart: unless-stopped

  server-1:
    <<: *server
    command: [--port, "${REDLOCK_PORTS:-710}1"]
    volumes: ["server-1:/data"]
    healthcheck: {<<: *healthcheck, test: [CMD, redis-cli, -p, "${REDLOCK_PORTS:-710}1", -e, ping]}
  server-2:
    <<: *server
    command: [--port, "${REDLOCK_PORTS:-710}2"]
    volumes: ["server-2:/data"]
    healthcheck: {<<: *healthcheck, test: [CMD, redis-cli, -p, "${REDLOCK_PORTS:-710}2", -e, ping]}
  server-3:
    <<: *server
    command: [--port, "${REDLOCK_PORTS:-710}3"]
    volumes: ["server-3:/data"]
    healthcheck: {<<: *healthcheck, test: [CMD, redis-cli, -p, "${REDLOCK_PORTS:-710}3", -e, ping]}
  server-4:
    <<: *server
    command: [--port, "${REDLOCK_PORTS:-710}4"]
    volumes: ["server-4:/data"]
    healthcheck: {<<: *healthcheck, test: [CMD, redis-cli, -p, "${REDLOCK_PORTS:-710}4", -e, ping]}
  server-5:
    <<: *server
    command: [--port, "${REDLOCK_PORTS:-710}5"]
    volumes: ["server-5:/data"]
    healthcheck: {<<: *healthcheck, test: [CMD, redis-cli, -p, "${REDLOCK_PORTS:-710}5", -e, ping]}
  server-6:
    <<: *server
    command: [--port, "${REDLOCK_PORTS:-710}6"]
    volumes: ["server-6:/data"]
    healthcheck: {<<: *healthcheck, test: [CMD, redis-cli, -p, "${REDLOCK_PORTS:-710}6", -e, ping]}

  # Makes masters of the first three servers and replicas of the others, and ends. If the
  # volumes hold a cluster already, it changes nothing, and ends with "is not empty".
  create:
    image: *image
    entrypoint: [redis-cli, --cluster, create]
    command:
      - 127.0.0.1:${REDLOCK_PORTS:-710}1
      - 127.0.0.1:${REDLOCK_PORTS:-710}2
      - 127.0.0.1:${REDLOCK_PORTS:-710}3
      - 127.0.0.1:${REDLOCK_PORTS:-710}4
      - 127.0.0.1:${REDLOCK_PORTS:-710}5
      - 127.0.0.1:${REDLOCK_PORTS:-710}6
      - --cluster-replicas
      - "1"
      - --cluster-yes
    network_mode: service:network
    depends_on:
      server-1: {condition: service_healthy}
      server-2: {condition: service_healthy}
      server-3: {condition: service_healthy}
      server-4: {condition: service_healthy}
      server-5: {condition: service_healthy}
      server-6: {condition: service_healthy}

# Each holds the data of one server, and its place in the cluster.
volumes:
  server-1:
  server-2:
  server-3:
  server-4:
  server-5:
  server-6:
