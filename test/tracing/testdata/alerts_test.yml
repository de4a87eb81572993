# For promtool test rules: each alert fires for its trouble, and none for what is well.
rule_files: [../../../deploy/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="midge", instance="bad"}', values: 0x30}
      - {series: 'up{job="midge", instance="good"}', values: 1x30}
      - {series: 'gnatsd_healthz_status{instance="bad"}', values: 0x30}
      - {series: 'gnatsd_healthz_status{instance="good"}', values: 1x30}
      - {series: 'jetstream_server_storage_used{instance="bad"}', values: 90x30}
      - {series: 'jetstream_server_max_storage{instance="bad"}', values: 100x30}
      - {series: 'jetstream_server_storage_used{instance="good"}', values: 50x30}
      - {series: 'jetstream_server_max_storage{instance="good"}', values: 100x30}
      - {series: 'midge_flow_requests_total{role="receive", client="bad"}', values: 0+100x30}
      - {series: 'midge_flow_errors_total{role="receive", client="bad"}', values: 0+10x30}
      - {series: 'midge_flow_requests_total{role="receive", client="good"}', values: 0+100x30}
      - {series: 'midge_flow_errors_total{role="receive", client="good"}', values: 0+1x30}
      - {series: 'midge_flow_messages_total{role="consume", consumer_name="bad"}', values: 0+100x30}
      - {series: 'midge_flow_errors_total{role="consume", consumer_name="bad"}', values: 0+10x30}
      - {series: 'midge_flow_messages_total{role="send", client="bad"}', values: 0+100x30}
      - {series: 'midge_flow_dropped_total{role="send", client="bad"}', values: 0+100x30}
      - {series: 'midge_flow_messages_total{role="send", client="good"}', values: 0+100x30}
      - {series: 'midge_flow_dropped_total{role="send", client="good"}', values: 7x30}
      - {series: 'midge_consumers{account="bad", cause="ack_denied"}', values: 1x30}
      - {series: 'midge_consumers{account="good", cause="healthy"}', values: 1x30}
      - {series: 'jetstream_consumer_num_pending{consumer_name="bad"}', values: 0+60x30}
      - {series: 'jetstream_consumer_num_pending{consumer_name="good"}', values: 9000-60x30}
      - {series: 'midge_stream_problems{account="bad"}', values: 1x30}
      - {series: 'midge_stream_problems{account="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MidgeServerDown"}', value: 1}
          - {labels: '{alertname="MidgeServerUnhealthy"}', value: 1}
          - {labels: '{alertname="MidgeStorageNearlyFull"}', value: 1}
          - {labels: '{alertname="MidgeRequestsFail"}', value: 1}
          - {labels: '{alertname="MidgeDeliveriesFail"}', value: 1}
          - {labels: '{alertname="MidgeMessagesDropped"}', value: 1}
          - {labels: '{alertname="MidgeConsumerStuck"}', value: 1}
          - {labels: '{alertname="MidgeConsumerLosesGround"}', value: 1}
          - {labels: '{alertname="MidgeStreamProblem"}', value: 1}
  - name: a consumer stays stuck while its cause changes
    interval: 1m
    input_series:
      - {series: 'midge_consumers{account="bad", cause="ack_denied"}', values: 1x5 0x5}
      - {series: 'midge_consumers{account="bad", cause="unknown"}', values: 0x5 1x5}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="MidgeConsumerStuck"}', value: 1}
