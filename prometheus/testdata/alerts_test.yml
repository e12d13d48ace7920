# Run these tests with ".ci/run alerts". Each expectation lists all alerts that are firing at that time, or that have
# fired until then. The series are synthetic, and most use the longest supported scrape interval.
rule_files:
  - ../alerts.yml
evaluation_interval: 15s

tests:
  - name: a healthy single node under contention
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="held"}', values: '0+100x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0x20'}
      - {series: 'redlock_lockers_overloaded', values: '0x20'}
      - {series: 'redlock_node_events_total{node="a",event="guard_bypassed"}', values: '0x20'}
      - {series: 'redlock_node_events_total{node="a",event="has_replicas"}', values: '0x20'}
      - {series: 'redlock_node_events_total{node="a",event="may_evict"}', values: '0x20'}
      - {series: 'redlock_node_events_total{node="a",event="release_abandoned"}', values: '0x20'}
      - {series: 'redlock_node_events_total{node="a",event="settled_by_clock"}', values: '0x20'}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: a routine restart
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1 0 1x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x20'}
      - {series: 'redlock_node_up{node="c"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",event="quarantined"}', values: '0 1x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0 5x20'}
      - {series: 'redlock_locks_lost_total', values: '0 1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples: []

  - name: one of five nodes is down
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '0x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x20'}
      - {series: 'redlock_node_up{node="c"}', values: '1x20'}
      - {series: 'redlock_node_up{node="d"}', values: '1x20'}
      - {series: 'redlock_node_up{node="e"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}

  - name: one of four nodes is down
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '0x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x20'}
      - {series: 'redlock_node_up{node="c"}', values: '1x20'}
      - {series: 'redlock_node_up{node="d"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: one of three nodes is down
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '0x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x20'}
      - {series: 'redlock_node_up{node="c"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: the only node is down
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '0x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0+10x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: a quarantine lasts too long
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1 0x20'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0 1x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x30'}
      - {series: 'redlock_node_up{node="c"}', values: '1x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RedlockNodeQuarantined"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockNodeQuarantined"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: a quarantine starts before the first scrape
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '0x20'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '1x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x30'}
      - {series: 'redlock_node_up{node="c"}', values: '1x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RedlockNodeQuarantined"}', value: 1}

  - name: a node dies soon after a quarantine
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1 0x20'}
      - {series: 'redlock_node_quarantined{node="a"}', values: '0 1 0x20'}
      - {series: 'redlock_node_events_total{node="a",event="quarantined"}', values: '0 1x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x30'}
      - {series: 'redlock_node_up{node="c"}', values: '1x30'}
    promql_expr_test:
      - expr: &fired count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: two short outages that each span a scrape
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1 0 1 1 1 0 1x20'}
      - {series: 'redlock_node_events_total{node="a",event="up"}', values: '0 0 1 1 1 1 2x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0 5 10 10 10 15 20x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '0+50x25'}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: a job fails during an outage and then stops calling
    interval: 15s
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1x20 0x10 1x60'}
      - {series: 'redlock_node_events_total{node="a",event="up"}', values: '0x31 1x60'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0x20 10+10x10 110x60'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '0x92'}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m30s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 8m15s
        exp_samples: []
      - expr: *firing
        eval_time: 10m15s
        exp_samples: []

  - name: frequent calls fail although the nodes appear healthy
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0+10x10 100x10'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '0+1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 11m
        exp_samples: []

  - name: rare calls fail although the nodes appear healthy
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1x20'}
      - {series: 'redlock_acquire_seconds_count{outcome="no_quorum"}', values: '0 1 1 2 2 3 3 4 4 5x10'}
      - {series: 'redlock_acquire_seconds_count{outcome="ok"}', values: '0x10 1x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 11m
        exp_samples: []

  - name: a slow rolling restart
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1 0 0 0 1x20'}
      - {series: 'redlock_node_up{node="b"}', values: '1x3 0 0 0 1x20'}
      - {series: 'redlock_node_up{node="c"}', values: '1x6 0 0 0 1x20'}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: many processes report one failed node
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '0x10'}
      - {series: 'redlock_node_up{node="b",instance="1"}', values: '1x10'}
      - {series: 'redlock_node_up{node="c",instance="1"}', values: '1x10'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '0x10'}
      - {series: 'redlock_node_up{node="b",instance="2"}', values: '1x10'}
      - {series: 'redlock_node_up{node="c",instance="2"}', values: '1x10'}
      - {series: 'redlock_node_up{node="a",instance="3"}', values: '0x10'}
      - {series: 'redlock_node_up{node="b",instance="3"}', values: '1x10'}
      - {series: 'redlock_node_up{node="c",instance="3"}', values: '1x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 3}

  - name: many processes with five Lockers each report one restart
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="1",event="up"}', values: '0 0 5x20'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="2",event="up"}', values: '0 0 5x20'}
      - {series: 'redlock_node_up{node="a",instance="3"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="3",event="up"}', values: '0 0 5x20'}
      - {series: 'redlock_node_up{node="a",instance="4"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="4",event="up"}', values: '0 0 5x20'}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: one of three processes has a bad connection
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="1",event="up"}', values: '0+1x20'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="2",event="up"}', values: '0x20'}
      - {series: 'redlock_node_up{node="a",instance="3"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="3",event="up"}', values: '0x20'}
    promql_expr_test:
      - expr: *fired
        eval_time: 20m
        exp_samples: []

  - name: a node keeps restarting after a deployment has replaced the processes
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '1 1 stale'}
      - {series: 'redlock_node_events_total{node="a",instance="1",event="up"}', values: '0 0 stale'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '1 1 stale'}
      - {series: 'redlock_node_events_total{node="a",instance="2",event="up"}', values: '0 0 stale'}
      - {series: 'redlock_node_up{node="a",instance="3"}', values: '_ _ 1x20'}
      - {series: 'redlock_node_events_total{node="a",instance="3",event="up"}', values: '_ _ 0+1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}

  - name: a node restarts every four to five minutes
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1x40'}
      - {series: 'redlock_node_events_total{node="a",event="up"}', values: '0 1x3 2x3 3x3 4x4 5x4 6x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: []
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: an overloaded Locker loses locks
    interval: 1m
    input_series:
      - {series: 'redlock_lockers_overloaded', values: '1x20'}
      - {series: 'redlock_locks_lost_total', values: '0+1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="RedlockLockerOverloaded"}', value: 1}
          - {labels: '{alertname="RedlockLocksLost"}', value: 1}

  - name: single events in a running process
    interval: 1m
    input_series:
      - {series: 'redlock_node_events_total{node="a",event="release_abandoned"}', values: '0x20 1x20'}
      - {series: 'redlock_node_events_total{node="a",event="settled_by_clock"}', values: '0x20 1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="RedlockReleaseAbandoned"}', value: 1}
          - {labels: '{alertname="RedlockTokensDependOnClocks"}', value: 1}
      - expr: *firing
        eval_time: 40m
        exp_samples: []

  - name: single events before the first scrape
    interval: 1m
    input_series:
      - {series: 'redlock_node_events_total{node="a",event="release_abandoned"}', values: '1x20'}
      - {series: 'redlock_node_events_total{node="a",event="settled_by_clock"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="RedlockReleaseAbandoned"}', value: 1}
          - {labels: '{alertname="RedlockTokensDependOnClocks"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples: []

  - name: a gap in the scrapes does not repeat old events
    interval: 1m
    input_series:
      - {series: 'redlock_node_events_total{node="a",event="release_abandoned"}', values: '1x20 stale _x20 1x20'}
      - {series: 'redlock_node_events_total{node="a",event="settled_by_clock"}', values: '1x20 stale _x20 1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 45m
        exp_samples: []

  - name: configuration problems reported at startup
    interval: 1m
    input_series:
      - {series: 'redlock_node_events_total{node="a",event="guard_bypassed"}', values: '1x60'}
      - {series: 'redlock_node_events_total{node="a",event="has_replicas"}', values: '1x60'}
      - {series: 'redlock_node_events_total{node="a",event="may_evict"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="RedlockNodeHasReplicas"}', value: 1}
          - {labels: '{alertname="RedlockNodeMayEvict"}', value: 1}
          - {labels: '{alertname="RedlockRestartGuardBypassed"}', value: 1}

  - name: a full server with a wrong clock
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes', values: '95x20'}
      - {series: 'redis_memory_max_bytes', values: '100x20'}
      - {series: 'node_timex_offset_seconds', values: '-0.2x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockClockOffset"}', value: 1}
          - {labels: '{alertname="RedlockNodeMemoryHigh"}', value: 1}

  - name: a server without a memory limit
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes', values: '95x20'}
      - {series: 'redis_memory_max_bytes', values: '0x20'}
      - {series: 'node_timex_offset_seconds', values: '0.001x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
