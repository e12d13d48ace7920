# Five independent masters for redlock, on 127.0.0.1:7001 to 7005:
#
#   go run ./docker/build-image                                # once; needs redis-server here, and no registry
#   docker compose -p redlock -f docker/compose.yaml up -d     # or docker-compose, from 1.27 on
#   go run ./cmd/redlock demo --nodes redis://127.0.0.1:7001,redis://127.0.0.1:7002,redis://127.0.0.1:7003,redis://127.0.0.1:7004,redis://127.0.0.1:7005
#   docker compose -p redlock -f docker/compose.yaml down -v   # -v: with the data
#
# Variables:
#   REDLOCK_IMAGE   another image instead of the one built here, such as redis:7.4 or valkey/valkey:8
#   REDLOCK_PORTS   all digits of the ports but the last; 1700 gives 17001 to 17005
#
# This is for one machine: it shows how locks outlive containers, not how they
# outlive the machine. In production each master has a machine of its own, and
# the part below "x-master" is what to take along.

x-master: &master
  image: ${REDLOCK_IMAGE:-redlock-redis:local}
  # Flags only: our image and the official ones put their server before them.
  command:
    # A node that evicts a key sits out a quarantine. Without eviction a full
    # node keeps its locks, and refuses new ones only until it has room again.
    - --maxmemory
    - 256mb
    - --maxmemory-policy
    - noeviction
    # What a master still knows when it comes back. No choice makes a restart
    # safe by itself, and none is needed for that: a restarted master does not
    # vote until the longest TTL in use has passed (the restart guard, on by
    # default), for it cannot prove that it forgot nothing.
    #
    #   appendonly no        Nothing is left. Exclusion holds by the guard alone. Held locks
    #                        go on while a majority still has them; each restarted master counts
    #                        as one that has not, until its quarantine is over. If a
    #                        majority restarts at once, all locks are lost before their
    #                        time, and fencing tokens rest on the nodes' clocks.
    #   appendfsync everysec A killed server loses next to nothing; after a power loss the last
    #                        second or two are gone. Held locks are renewed on a
    #                        restarted master too, and the counters behind the tokens
    #                        survive. The choice here.
    #   appendfsync always   An answered grant is on the disk. Worth its price (an fsync for
    #                        each lock) where all masters can lose power together
    #                        and clocks are not to be trusted with the order of tokens.
    #
    # With WithoutRestartGuard only "always" on disks that do not lie is safe.
    - --appendonly
    - "yes"
    - --appendfsync
    - everysec
    - --save
    - ""
    # Clients come over a published port, not from the container's loopback. The
    # ports below are open to this machine only; before you open them further,
    # set a password or an ACL user (docs/servers.md).
    - --protected-mode
    - "no"
  healthcheck:
    # Exec form, as the image has no shell; -e makes an error reply, such as LOADING, a failure.
    test: [CMD, redis-cli, -e, ping]
    interval: 2s
    timeout: 1s
    retries: 5
  # At once is soon enough: how long a restarted master waits before it votes is
  # the guard's business, not that of the restart policy.
  restart: unless-stopped

# No master knows of another: no replicaof, no cluster, no sentinel. The majority
# is the clients' affair.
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

# One each: two servers on one volume would be one master.
volumes:
  master-1:
  master-2:
  master-3:
  master-4:
  master-5:
