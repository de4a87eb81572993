// Package metrics exposes a server's monitoring data as Prometheus metrics.
//
// It takes the values from the monitoring pages and names each one as the public NATS exporter does
// (gnatsd_varz_in_msgs, jetstream_stream_total_bytes). Dashboards made for that exporter therefore work without running
// the exporter. As in that exporter, these values are gauges, and every metric carries the label server_id.
//
// The names of midge's own metrics begin with midge_. Their counters and histograms begin at 0; see scrapeHistory.
//
// Package server does not depend on Prometheus. The midge command registers this package's handler with the server.
package metrics
