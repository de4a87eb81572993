# What midge sends is written to the log, each span with all that it has.
receivers:
  otlp:
    protocols:
      http:
        endpoint: 127.0.0.1:${env:COLLECTOR_PORT:-4318}
exporters:
  debug:
    verbosity: detailed
service:
  telemetry:
    metrics:
      level: none
  pipelines:
    traces:
      receivers: [otlp]
      exporters: [debug]
