// Package metrics exposes a server's monitoring data as Prometheus metrics.
//
// It takes the values from the monitoring pages and names each one as the public NATS exporter does
// (gnatsd_varz_in_msgs, jetstream_stream_total_bytes). Dashboards made for that exporter therefore work without running
// the exporter. As in that exporter, every value is a gauge and carries the label server_id.
//
// Package server does not depend on Prometheus. The midge command registers this package's handler with the server.
package metrics
