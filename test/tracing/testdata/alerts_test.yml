# For promtool test rules: each alert fires for its trouble, and none for what is routine.
rule_files: [../../../deploy/prometheus/alerts.yml]
evaluation_interval: 20s
tests:
  - name: servers
    interval: 1m
    input_series:
      - {series: 'up{job="midge", instance="down"}', values: 0x10}
      - {series: 'up{job="midge", instance="restarted"}', values: 1x8 0 1}
      - {series: 'gnatsd_healthz_status{instance="ill"}', values: 0x10}
      - {series: 'gnatsd_healthz_status{instance="catching up"}', values: 1x6 0x3}
      - {series: 'midge_scrape_failed{instance="blind", path="findings"}', values: 1x10}
    promql_expr_test:
      - expr: &firing count by (alertname, instance, account, kind) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="MidgeServerDown", instance="down"}', value: 1}
          - {labels: '{alertname="MidgeServerUnhealthy", instance="ill"}', value: 1}
          - {labels: '{alertname="MidgeFindingsUnknown", instance="blind"}', value: 1}

  - name: storage alerts at once, however it ends
    interval: 1m
    input_series:
      - {series: 'jetstream_server_storage_used{instance="limit"}', values: 10 50 86}
      - {series: 'jetstream_server_max_storage{instance="limit"}', values: 100x2}
      - {series: 'jetstream_server_storage_used{instance="other program"}', values: 1x2}
      - {series: 'jetstream_server_max_storage{instance="other program"}', values: 101 51 15}
      - {series: 'midge_storage_available_bytes{instance="other program", storage="file"}', values: 100 50 14}
      - {series: 'jetstream_server_storage_used{instance="both"}', values: 0 50 90}
      - {series: 'jetstream_server_max_storage{instance="both"}', values: 100x2}
      - {series: 'midge_storage_available_bytes{instance="both", storage="file"}', values: 100 50 10}
      - {series: 'jetstream_server_memory_used{instance="limit"}', values: 10 50 86}
      - {series: 'jetstream_server_max_memory{instance="limit"}', values: 100x2}
      - {series: 'midge_storage_available_bytes{instance="container", storage="memory"}', values: 100 50 14}
      - {series: 'jetstream_server_storage_used{instance="good"}', values: 0 50 80}
      - {series: 'jetstream_server_max_storage{instance="good"}', values: 100x2}
      - {series: 'midge_storage_available_bytes{instance="good", storage="file"}', values: 100 50 20}
      - {series: 'jetstream_server_memory_used{instance="good"}', values: 5x2}
      - {series: 'jetstream_server_max_memory{instance="good"}', values: 0x2}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="MidgeStorageNearlyFull", instance="limit"}', value: 1}
          - {labels: '{alertname="MidgeStorageNearlyFull", instance="other program"}', value: 1}
          - {labels: '{alertname="MidgeStorageNearlyFull", instance="both"}', value: 1}
          - {labels: '{alertname="MidgeMemoryNearlyFull", instance="limit"}', value: 1}
          - {labels: '{alertname="MidgeMemoryNearlyFull", instance="container"}', value: 1}

  - name: findings that last, come back, or move to another server
    interval: 20s
    input_series:
      - {series: 'midge_findings{kind="server_gone"}', values: 1x15 stale}
      - {series: 'midge_findings{account="A", account_name="shop", kind="removed"}', values: 1x15 stale}
      - {series: 'midge_findings{account="rare", kind="errors"}', values: 1 1 stale _x6 1 1 stale}
      - {series: 'midge_findings{account="moved", kind="slow", instance="a"}', values: 1x4 stale}
      - {series: 'midge_findings{account="moved", kind="slow", instance="b"}', values: _x6 1x4 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="MidgeClusterIncomplete", kind="server_gone"}', value: 1}
          - {labels: '{alertname="MidgeWorkFails", account="A", kind="removed"}', value: 1}
          - {labels: '{alertname="MidgeWorkFails", account="rare", kind="errors"}', value: 1}
          - {labels: '{alertname="MidgeNeedsAttention", account="moved", kind="slow"}', value: 1}
      - {expr: *firing, eval_time: 13m, exp_samples: []}
    alert_rule_test:
      - alertname: MidgeWorkFails
        eval_time: 80s
        exp_alerts:
          - exp_labels: {severity: critical, account: A, account_name: shop, kind: removed}
            exp_annotations: {summary: midge has found removed in shop, description: Run midge flows for the cause and the remedy.}

  - name: a deployment and a rolling restart are routine
    interval: 20s
    input_series:
      - {series: 'midge_findings{account="A", kind="no_response"}', values: 1 1 1 stale}
      - {series: 'midge_findings{account="A", kind="stopped"}', values: 1 1 1 stale}
      - {series: 'midge_findings{kind="server_gone"}', values: 1 1 1 stale 1 1 1 stale 1 1 1 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 15m, exp_samples: []}
