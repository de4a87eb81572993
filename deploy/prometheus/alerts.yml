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

      - alert: MidgeFindingsUnknown
        expr: midge_scrape_failed{path="findings"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot count the findings, so no alert about them can fire"
          description: "Its log says why."

      # These two do not wait, because the rest may fill within minutes. Their second condition is for space that
      # something other than streams takes.
      - alert: MidgeStorageNearlyFull
        expr: |
          group without (server_id, storage) (
            jetstream_server_storage_used / (jetstream_server_max_storage > 0) > 0.85
            or midge_storage_available_bytes{storage="file"} <= 0.15 * max_over_time(midge_storage_available_bytes{storage="file"}[1d])
          )
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of space for file streams"
          description: "Remove messages, free or enlarge the disk, or raise max_file_store."

      - alert: MidgeMemoryNearlyFull
        expr: |
          group without (server_id, storage) (
            jetstream_server_memory_used / (jetstream_server_max_memory > 0) > 0.85
            or midge_storage_available_bytes{storage="memory"} <= 0.15 * max_over_time(midge_storage_available_bytes{storage="memory"}[1d])
          )
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of memory for streams"
          description: "Remove messages, or raise max_memory_store or the container's memory limit."

      # The rules on findings leave out the instance, because another server may take over their reporting.
      # This one waits for an unbroken time, so that the short gaps of a rolling restart do not add up.
      - alert: MidgeClusterIncomplete
        expr: sum by (job, account, account_name, kind) (midge_findings{kind=~"server_gone|no_leader"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations: &finding
          summary: "midge has found {{ $labels.kind }}{{ with $labels.account_name }} in {{ . }}{{ end }}"
          description: "Run midge flows for the cause and the remedy."

      # A finding about rare traffic comes and goes, which would restart a "for". So these two count the steps of 10 s
      # in which it was open.
      - alert: MidgeWorkFails
        expr: |
          count_over_time((sum by (job, account, account_name, kind) (
            midge_findings{kind=~"given_up|removed|limit|no_consumer|stuck|no_response|errors"}
          ) > 0)[5m:10s]) > 6
        labels: {severity: critical}
        annotations: *finding

      - alert: MidgeNeedsAttention
        expr: |
          count_over_time((sum by (job, account, account_name, kind) (
            midge_findings{kind!~"server_gone|no_leader|given_up|removed|limit|no_consumer|stuck|no_response|errors"}
          ) > 0)[10m:10s]) > 12
        labels: {severity: warning}
        annotations: *finding
