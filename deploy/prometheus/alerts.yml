# Alert rules for servers that Prometheus scrapes as the job "midge". docs/how-to/monitor.md describes them.
groups:
  - name: midge
    rules:
      - alert: MidgeServerDown
        expr: up{job="midge"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      - alert: MidgeServerUnhealthy
        expr: gnatsd_healthz_status == 0 or midge_scrape_failed{path="/healthz"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not healthy"
          description: "/healthz?details=true says why."

      - alert: MidgeStorageNearlyFull
        expr: jetstream_server_storage_used / (jetstream_server_max_storage > 0) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its JetStream storage"

      # The role "receive" names a service, and "send" its callers, who also notice a service that is gone.
      - alert: MidgeRequestsFail
        expr: |
          sum by (account, role, client, subject) (rate(midge_flow_errors_total{role!="consume"}[5m]))
            / sum by (account, role, client, subject) (rate(midge_flow_requests_total{role!="consume"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests that {{ $labels.client }} {{ $labels.role }}s fail"
          description: "midge flows names the subjects and the instance."

      - alert: MidgeDeliveriesFail
        expr: |
          sum by (account, stream_name, consumer_name) (rate(midge_flow_errors_total{role="consume"}[5m]))
            / sum by (account, stream_name, consumer_name) (rate(midge_flow_messages_total{role="consume"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the deliveries of {{ $labels.stream_name }} > {{ $labels.consumer_name }} are refused or time out"
          description: "midge flows names the worker."

      - alert: MidgeMessagesDropped
        expr: |
          sum by (account, role, client) (rate(midge_flow_dropped_total[5m]))
            / sum by (account, role, client) (rate(midge_flow_messages_total[5m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the messages that {{ $labels.client }} {{ $labels.role }}s are dropped"
          description: "midge flows names the subjects, and midge find --subject the reason."

      - alert: MidgeConsumerStuck
        # Not by cause, because a change of the cause would restart the wait.
        expr: sum by (account) (midge_consumers{cause!~"healthy|paused|not_started"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A consumer of {{ $labels.account }} is held up"
          description: "midge explain --all-streams says which, and why."

      - alert: MidgeConsumerLosesGround
        expr: deriv(max by (account, stream_name, consumer_name) (jetstream_consumer_num_pending)[10m:1m]) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backlog of {{ $labels.stream_name }} > {{ $labels.consumer_name }} grows by {{ $value | humanize }} messages a second"

      - alert: MidgeStreamProblem
        expr: sum by (account) (midge_stream_problems) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A stream of {{ $labels.account }} has a problem"
          description: "midge explain --all-streams says which."
