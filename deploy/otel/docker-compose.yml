# A server with a viewer for its traces: midge sends spans to an OpenTelemetry Collector,
# which forwards them to Tempo, and Grafana draws them. Build the image first: make image.
services:
  midge:
    image: midge:latest
    command: ["-c", "/etc/midge/midge.conf"]
    volumes: ["./midge.conf:/etc/midge/midge.conf:ro"]
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:8222:8222"]

  collector:
    image: otel/opentelemetry-collector:0.131.0
    command: ["--config", "/etc/collector.yaml"]
    volumes: ["./collector.yaml:/etc/collector.yaml:ro"]
    ports: ["127.0.0.1:4318:4318"] # for your own programs, and for midge demo

  tempo:
    image: grafana/tempo:2.8.2
    command: ["-config.file=/etc/tempo.yaml"]
    volumes: ["./tempo.yaml:/etc/tempo.yaml:ro"]
    tmpfs: ["/var/tempo:mode=1777"] # traces last as long as the container

  grafana:
    image: grafana/grafana:12.1.0
    environment: # no login: only this machine can reach the port
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Editor
    volumes: ["./grafana.yaml:/etc/grafana/provisioning/datasources/tempo.yaml:ro"]
    ports: ["127.0.0.1:3000:3000"]
