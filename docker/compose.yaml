# Five independent masters for redlock, on 127.0.0.1:7001 to 7005:
#
#   go run ./docker/build-image                                # run once to package your local redis-server
#   docker compose -p redlock -f docker/compose.yaml up -d     # or docker-compose 1.27 or later
#   go run ./cmd/redlock demo --nodes redis://127.0.0.1:7001,redis://127.0.0.1:7002,redis://127.0.0.1:7003,redis://127.0.0.1:7004,redis://127.0.0.1:7005
#   docker compose -p redlock -f docker/compose.yaml down -v   # -v also deletes the data
#
# Environment variables:
#   REDLOCK_IMAGE   image to use instead of the locally built image, such as redis:7.4 or valkey/valkey:8
#   REDLOCK_PORTS   port prefix (all but the last digit); for example, 1700 gives 17001 to 17005
#
# This setup runs on a single machine, so locks survive container failures but not a failure of the host. In production,
# run each master on a separate machine with the settings under "x-master".

x-master: &master
  image: ${REDLOCK_IMAGE:-redlock-redis:local}
  # Only flags are needed, because both the local image and the official images prepend the server command.
  command:
    # A master is quarantined whenever it evicts a key. With noeviction, a master that runs out of memory keeps its
    # existing locks and rejects new locks only until memory is available again.
    - --maxmemory
    - 256mb
    - --maxmemory-policy
    - noeviction
    # Persistence determines which data survives a restart. Restart safety comes from the restart guard, which is
    # enabled by default: a restarted master may have lost data with any of these settings, so it does not vote until
    # the MaxTTL (10 s by default) has elapsed. For locks with a longer TTL, see docs/safety.md#long-locks.
    #
    #   appendonly no         No data survives, so mutual exclusion relies on the restart guard alone. A lock remains
    #                         held while a majority of the masters store it, not counting restarted masters that are
    #                         still quarantined. If a majority restart simultaneously, all locks are lost and the order
    #                         of fencing tokens depends on the nodes' clocks.
    #   appendfsync everysec  Used here. A process crash loses almost no data, and a power failure loses the last second
    #                         or two of writes. A restarted master continues to renew held locks and retains its fencing
    #                         token counters.
    #   appendfsync always    Every lock is written to disk before it is granted, at the cost of one fsync per lock. Use
    #                         this if all masters can lose power together and token order must not depend on clocks.
    #
    # If clients use WithoutRestartGuard, restarts are safe only with "always" and disks that honour fsync.
    - --appendonly
    - "yes"
    - --appendfsync
    - everysec
    - --save
    - ""
    # Protected mode is disabled because clients connect from outside the container. The ports are published only on the
    # host's loopback interface. Set a password or create an ACL user before exposing them to a network (see
    # docs/servers.md#acl-permissions). To disable the default user, follow docs/servers.md#the-default-user.
    - --protected-mode
    - "no"
  healthcheck:
    # With -e, an error reply such as LOADING fails the check.
    test: [CMD, redis-cli, -e, ping]
    interval: 2s
    timeout: 1s
    retries: 5
  # Restarting immediately is safe, because the restart guard controls when the master resumes voting.
  restart: unless-stopped

# The masters are independent: they use no replication, Sentinel or Redis Cluster. Clients determine the quorum.
services:
  master-1:
    <<: *master
    ports: ["127.0.0.1:${REDLOCK_PORTS:-700}1:6379"]
    volumes: ["master-1:/data"]
  master-2:
    <<: *master
    ports: ["127.0.0.1:${REDLOCK_PORTS:-700}2:6379"]
    volumes: ["master-2:/data"]
  master-3:
    <<: *master
    ports: ["127.0.0.1:${REDLOCK_PORTS:-700}3:6379"]
    volumes: ["master-3:/data"]
  master-4:
    <<: *master
    ports: ["127.0.0.1:${REDLOCK_PORTS:-700}4:6379"]
    volumes: ["master-4:/data"]
  master-5:
    <<: *master
    ports: ["127.0.0.1:${REDLOCK_PORTS:-700}5:6379"]
    volumes: ["master-5:/data"]

# Each master needs its own volume. Servers that share a volume are not independent.
volumes:
  master-1:
  master-2:
  master-3:
  master-4:
  master-5:
