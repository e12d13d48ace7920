# Prometheus alerting rules for redlock. To load them, add this file to rule_files in prometheus.yml. The thresholds
# assume the default TTL and MaxTTL of 10 s and a scrape interval of at most one minute. See
# docs/operations.md#monitoring.
groups:
  # If you raise MaxTTL, set "for" in RedlockNodeQuarantined, RedlockNodeDown and RedlockQuorumAtRisk to at least twice
  # the quarantine duration (MaxTTL plus up to 24.5 s on Redis Cluster). Otherwise routine restarts trigger them.
  - name: redlock-availability
    rules:
      # The first clause uses the state of the nodes, because blocked calls are not counted until they return. The
      # second clause covers calls that were already failing three minutes ago, even if the nodes appear healthy. A rate
      # stays above zero after an outage, so the second clause also requires evidence that the outage continues:
      #   - With frequent calls, a process that is still running has had a failure since the previous scrape.
      #   - With rare calls, every recent call has failed and no node has recovered.
      - alert: RedlockNoQuorum
        expr: |
          min by (job) (avg by (job, instance) (redlock_node_up)) <= 0.5
          or (
            sum by (job) (rate(redlock_acquire_seconds_count{outcome="no_quorum"}[3m] offset 3m)) > 0
            and (
              sum by (job) (
                irate(redlock_acquire_seconds_count{outcome="no_quorum"}[3m])
                and redlock_acquire_seconds_count{outcome="no_quorum"}
              ) > 0
              or (
                sum by (job) (rate(redlock_acquire_seconds_count{outcome="no_quorum"}[3m])) > 0
                unless sum by (job) (rate(redlock_acquire_seconds_count{outcome!="no_quorum"}[3m])) > 0
                unless sum by (job) (rate(redlock_node_events_total{event="up"}[5m])) > 0
              )
            )
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Lock calls are blocked or failing with ErrNoQuorum."
          description: >-
            At least one client cannot get votes from a majority of the nodes. Run redlock doctor from its network.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#non-voting-nodes

      # This rule assumes that each process uses a single set of nodes, without groups. Each failed node has its own
      # alert, so that the outages of a rolling restart do not add up.
      - alert: RedlockQuorumAtRisk
        expr: |
          count by (job, instance, node) (
            redlock_node_up == 0
            and on (job, instance)
            sum by (job, instance) (redlock_node_up) - 1 <= count by (job, instance) (redlock_node_up) / 2
          )
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.node }} is not voting, and {{ $labels.instance }} has no redundancy left."
          description: >-
            The quorum is already lost, or will be lost if one more node fails. Restore the non-voting nodes.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#non-voting-nodes

      - alert: RedlockNodeDown
        expr: min by (job, node) (redlock_node_up) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} is not voting."
          description: >-
            At least one client reports that the node is unreachable, rejects writes, or is misconfigured or
            quarantined. Run redlock doctor.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#non-voting-nodes

      # Each recovery resets "for" in the other rules, so this rule covers a node that recovers more often than every
      # five minutes. It counts changes() because every Locker in a process reports the same recovery, and subtracts
      # resets() because restarting a process also changes the counter. It takes the median of the running processes
      # because one client may have a bad connection. The subquery keeps the alert firing between recoveries and during
      # a deployment.
      - alert: RedlockNodeFlapping
        expr: |
          max by (job, node) (changes(redlock_node_events_total{event="up"}[6m])) > 0
          and max_over_time(
            quantile by (job, node) (
              0.5,
              changes(redlock_node_events_total{event="up"}[15m]) - resets(redlock_node_events_total{event="up"}[15m])
              and on (job, instance, node) redlock_node_up
            )[6m:30s]
          ) >= 4
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} keeps failing and recovering."
          description: >-
            The node stopped voting at least four times in 15 minutes. Check for restarts, memory pressure and network
            problems.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#non-voting-nodes

      - alert: RedlockNodeQuarantined
        expr: max by (job, node) (redlock_node_quarantined) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} is reachable but remains quarantined."
          description: >-
            The node keeps evicting keys, has lost its replicas, or cannot catch up with the other nodes. Run redlock
            doctor.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#non-voting-nodes

      # A lease that expires before Unlock is called also counts as a lost lock.
      - alert: RedlockLocksLost
        expr: sum by (job) (increase(redlock_locks_lost_total[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "Locks are being lost before they are released."
          description: >-
            Check for node failures, CPU starvation of the application, and suspended machines.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#lost-locks

      - alert: RedlockLockerOverloaded
        expr: redlock_lockers_overloaded > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A Locker on {{ $labels.instance }} is rejecting new locks."
          description: >-
            The Locker holds more locks than it can renew. Hold fewer locks or increase their TTL.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#capacity

  # These alerts fire for 15 minutes after a single event. increase() misses an event that occurs before the first
  # scrape of a process, so the second half of each expression matches new series that start above zero.
  - name: redlock-events
    rules:
      # Close can emit this event after the last scrape of a process, so also check the logs.
      - alert: RedlockReleaseAbandoned
        expr: |
          increase(redlock_node_events_total{event="release_abandoned"}[15m]) > 0
          or (
            redlock_node_events_total{event="release_abandoned"} > 0
            unless last_over_time(redlock_node_events_total{event="release_abandoned"}[1h] offset 15m)
          )
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} may still store long locks that were released."
          description: >-
            A restart can copy these locks to other nodes. If they block clients, release them with redlock unlock.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#stuck-locks

      - alert: RedlockTokensDependOnClocks
        expr: |
          increase(redlock_node_events_total{event="settled_by_clock"}[15m]) > 0
          or (
            redlock_node_events_total{event="settled_by_clock"} > 0
            unless last_over_time(redlock_node_events_total{event="settled_by_clock"}[1h] offset 15m)
          )
        labels:
          severity: warning
        annotations:
          summary: "The order of fencing tokens temporarily depends on the nodes' clocks."
          description: >-
            A restarted node could not read the highest token from enough other nodes, because they also restarted or
            were unreachable. Check that the clocks of all nodes are correct.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#correcting-a-clock

  # A Locker usually reports these problems only once, at startup, so the rules test the value of the counter instead of
  # its rate. After correcting the configuration, restart the application to resolve the alert.
  - name: redlock-configuration
    rules:
      # Only the client without the restart guard reports this event, so that client must export metrics.
      - alert: RedlockRestartGuardBypassed
        expr: max by (job, node) (redlock_node_events_total{event="guard_bypassed"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "A client uses node {{ $labels.node }} without the restart guard."
          description: >-
            A node restart can now give a lock to two clients. Enable the restart guard on every client of this node.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#configuration-warnings

      - alert: RedlockNodeHasReplicas
        expr: max by (job, node) (redlock_node_events_total{event="has_replicas"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} has replicas but is addressed directly."
          description: >-
            A failover behind this address can result in two holders. Connect through Sentinel if it is available, or
            check that your provider meets the conditions in
            https://github.com/quorumlock/redlock/blob/main/docs/safety.md#failover-behind-one-endpoint
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#configuration-warnings

      - alert: RedlockNodeMayEvict
        expr: max by (job, node) (redlock_node_events_total{event="may_evict"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} has an eviction policy."
          description: >-
            The node is quarantined whenever it evicts keys. Set maxmemory-policy to noeviction.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#configuration-warnings

  # These rules need redis_exporter and node_exporter. Add label selectors to restrict them to your lock servers.
  - name: redlock-servers
    rules:
      - alert: RedlockNodeMemoryHigh
        expr: redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is using more than 90% of maxmemory."
          description: >-
            A node that has reached its memory limit grants few or no locks. Free memory or increase maxmemory.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#non-voting-nodes

      # The threshold is half of the drift allowance for the default TTL (1% of 10 s).
      - alert: RedlockClockOffset
        expr: abs(node_timex_offset_seconds) > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by more than 50 ms."
          description: >-
            Stepping the clock forward makes locks expire early. Configure NTP to slew the clock instead.
          runbook_url: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#correcting-a-clock
