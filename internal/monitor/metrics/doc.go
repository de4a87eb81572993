// Package metrics shows a server's monitoring data as Prometheus metrics.
//
// It takes the values that the monitoring pages show and gives every number the name it has in the public NATS
// exporter (gnatsd_varz_in_msgs, jetstream_stream_total_bytes), so that dashboards made for that exporter show
// this server without a second process. As in that exporter, every value is a gauge and carries the label
// server_id.
//
// The server knows nothing of Prometheus. The command joins the two.
package metrics
