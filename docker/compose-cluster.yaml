# A Redis Cluster for redlock: three masters with a replica each, on 127.0.0.1:7101 to 7106.
#
#   go run ./docker/build-image                                              # run once to package your local redis-server
#   docker compose -p redlock-cluster -f docker/compose-cluster.yaml up -d   # or docker-compose 1.27 or later
#   export REDLOCK_NODES='redis+cluster://127.0.0.1:7101?addr=127.0.0.1:7102&addr=127.0.0.1:7103'
#   go run ./cmd/redlock doctor                                              # the cluster forms within a few seconds
#   docker compose -p redlock-cluster -f docker/compose-cluster.yaml down -v # -v also deletes the data
#
# Environment variables:
#   REDLOCK_IMAGE   image to use instead of the locally built image, such as redis:7.4 or valkey/valkey:8
#   REDLOCK_PORTS   port prefix (all but the last digit); for example, 1710 gives 17101 to 17106
#
# This setup runs on a single machine. In production, run each server on a separate machine with the flags under
# "x-server".

x-server: &server
  image: &image ${REDLOCK_IMAGE:-redlock-redis:local}
  # YAML cannot concatenate lists, so the shared flags are in "entrypoint" and each service sets its port in "command".
  entrypoint:
    # Redis versions after 8.10 refuse a cluster without TLS unless cluster-bus-port-protected-mode is "no", but most
    # older servers reject that setting. This script adds it if the server recognizes it. The cluster bus then has no
    # authentication, so its ports are not published. In production, omit the script and use --tls-cluster.
    - /bin/sh
    - -c
    - |
      case $$(redis-server --port 0 --cluster-bus-port-protected-mode invalid 2>&1) in
        *"must be 'yes' or 'no'"*) set -- "$$@" --cluster-bus-port-protected-mode no ;;
      esac
      exec redis-server "$$@"
    - sh # The script's name. The remaining items are the server's flags.
    - --cluster-enabled
    - "yes"
    # With the default of "yes", all masters reject commands until a failed master has been replaced. Locks require only
    # a majority of the masters.
    - --cluster-require-full-coverage
    - "no"
    # After a failover, the new master's quarantine is extended by up to 1.5 times this timeout plus 2 s. The default is
    # 15000 ms.
    - --cluster-node-timeout
    - "5000"
    # Disable eviction, because a master is quarantined whenever it evicts a key.
    - --maxmemory
    - 256mb
    - --maxmemory-policy
    - noeviction
    # See compose.yaml for a comparison of the persistence settings.
    - --appendonly
    - "yes"
    - --appendfsync
    - everysec
    - --save
    - ""
    # Synchronize replicas immediately instead of 5 s after the cluster forms. The first synchronization changes the
    # master's replication ID, which can trigger a quarantine.
    - --repl-diskless-sync-delay
    - "0"
    # The ports are published only on the host's loopback interface. Set a password or create an ACL user before
    # exposing them to a network (see docs/servers.md#acl-permissions). To disable the default user, follow
    # docs/servers.md#the-default-user.
    - --protected-mode
    - "no"
  # Run as the owner of /data. The official images switch to this user in their entrypoint, which is overridden above.
  user: "999"
  network_mode: service:network
  restart: unless-stopped

x-healthcheck: &healthcheck
  interval: 2s
  timeout: 1s
  retries: 5

services:
  # A cluster redirects clients to the addresses that its servers use to reach each other. To make those addresses work
  # from the host, all servers share this idle container's network namespace, and their ports are published unchanged on
  # 127.0.0.1. Using a separate container allows any server to be killed without disconnecting the others.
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

  # Creates the cluster with the first three servers as masters and the rest as replicas, then exits. If the volumes
  # already contain a cluster, it exits with an "is not empty" error and changes nothing.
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

# Each volume stores one server's data and cluster configuration.
volumes:
  server-1:
  server-2:
  server-3:
  server-4:
  server-5:
  server-6:
