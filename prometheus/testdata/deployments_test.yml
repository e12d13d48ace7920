# Run these tests with ".ci/run alerts". They cover applications whose processes are replaced, disagree about a node, or
# use several sets of nodes. The series are synthetic.
rule_files:
  - ../alerts.yml
evaluation_interval: 15s

tests:
  - name: deployments reset the counters after each of two routine restarts
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a"}', values: '1x15'}
      - {series: 'redlock_node_events_total{node="a",event="up"}', values: '0 0 1 1 0 0 1 1 0x7'}
    promql_expr_test:
      - expr: &fired count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 15m
        exp_samples: []

  - name: a node stops flapping while one process still has a bad connection
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '1x30'}
      - {series: 'redlock_node_events_total{node="a",instance="1",event="up"}', values: '0+1x30'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '1x30'}
      - {series: 'redlock_node_events_total{node="a",instance="2",event="up"}', values: '0+1x5 5x25'}
      - {series: 'redlock_node_up{node="a",instance="3"}', values: '1x30'}
      - {series: 'redlock_node_events_total{node="a",instance="3",event="up"}', values: '0+1x5 5x25'}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}
      - expr: *firing
        eval_time: 25m
        exp_samples: []

  - name: a deployment does not resolve the alert for a flapping node
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '1x5 stale'}
      - {series: 'redlock_node_events_total{node="a",instance="1",event="up"}', values: '0+1x5 stale'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '_x6 1x10'}
      - {series: 'redlock_node_events_total{node="a",instance="2",event="up"}', values: '_x6 0+1x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m45s
        exp_samples:
          - {labels: '{alertname="RedlockNodeFlapping"}', value: 1}

  - name: a node restarts too often to finish a quarantine while the application is deployed
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '0x3 stale'}
      - {series: 'redlock_node_quarantined{node="a",instance="1"}', values: '1 0 1 0 stale'}
      - {series: 'redlock_node_up{node="b",instance="1"}', values: '1x3 stale'}
      - {series: 'redlock_node_up{node="c",instance="1"}', values: '1x3 stale'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '_x3 0x6'}
      - {series: 'redlock_node_quarantined{node="a",instance="2"}', values: '_x3 0 1 0 1 0 1 0'}
      - {series: 'redlock_node_up{node="b",instance="2"}', values: '_x3 1x6'}
      - {series: 'redlock_node_up{node="c",instance="2"}', values: '_x3 1x6'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="RedlockNodeDown"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk"}', value: 1}

  - name: an outage ends when the failing process is replaced
    interval: 15s
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '1 0x10 stale'}
      - {series: 'redlock_acquire_seconds_count{instance="1",outcome="no_quorum"}', values: '0+10x11 stale'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '_x12 1x20'}
      - {series: 'redlock_acquire_seconds_count{instance="2",outcome="ok"}', values: '_x12 0+10x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m45s
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
      - expr: *firing
        eval_time: 5m15s
        exp_samples: []

  # Alertmanager routes and silences may match the instance label of RedlockQuorumAtRisk.
  - name: one of three processes is partitioned
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a",instance="1"}', values: '0x5'}
      - {series: 'redlock_node_up{node="a",instance="2"}', values: '1x5'}
      - {series: 'redlock_node_up{node="a",instance="3"}', values: '1x5'}
    promql_expr_test:
      - expr: count by (alertname, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedlockNoQuorum"}', value: 1}
          - {labels: '{alertname="RedlockNodeDown",node="a"}', value: 1}
          - {labels: '{alertname="RedlockQuorumAtRisk",instance="1",node="a"}', value: 1}

  - name: each of two groups loses one node, and then one group loses its quorum
    interval: 1m
    input_series:
      - {series: 'redlock_node_up{node="a1"}', values: '0x10'}
      - {series: 'redlock_node_up{node="a2"}', values: '1x10'}
      - {series: 'redlock_node_up{node="a3"}', values: '1x10'}
      - {series: 'redlock_node_up{node="b1"}', values: '0x10'}
      - {series: 'redlock_node_up{node="b2"}', values: '1x4 0x5'}
      - {series: 'redlock_node_up{node="b3"}', values: '1x10'}
    promql_expr_test:
      - expr: *fired
        eval_time: 4m
        exp_samples: []
      - expr: count(ALERTS{alertname="RedlockNoQuorum",alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{}', value: 1}
