package metrics

import "github.com/midge-nats/midge/jetstream/api"

// emitJsz emits the JetStream metrics of the server and of its accounts, streams and consumers.
func (s *metricEmitter) emitJsz(z *api.Jsz) {
	s.emitGauge("jetstream_server_jetstream_disabled", boolToFloat(z.Disabled))
	if z.Disabled {
		return
	}
	s.emitGauge("jetstream_server_max_memory", float64(z.Config.MaxMemory))
	s.emitGauge("jetstream_server_max_storage", float64(maxStorage(z)))
	for kind, n := range z.AvailableBytes {
		s.emitGauge("midge_storage_available_bytes", float64(n), label{"storage", string(kind)})
	}
	s.emitGauge("jetstream_server_total_streams", float64(z.Streams))
	s.emitGauge("jetstream_server_total_consumers", float64(z.Consumers))
	s.emitGauge("jetstream_server_total_messages", float64(z.Messages))
	s.emitGauge("jetstream_server_total_message_bytes", float64(z.Bytes))
	s.emitGauge("jetstream_server_memory_used", float64(z.Memory))
	s.emitGauge("jetstream_server_storage_used", float64(z.Storage))
	s.emitGauge("jetstream_server_reserved_memory", float64(z.ReservedMemory))
	s.emitGauge("jetstream_server_reserved_storage", float64(z.ReservedStorage))
	s.emitGauge("jetstream_server_api_total", float64(z.API.Total))
	s.emitGauge("jetstream_server_api_errors", float64(z.API.Errors))
	// Dashboards group by the labels "cluster" and "meta_leader", so emit both even if there is no meta group.
	var cluster, leader string
	if z.Meta != nil {
		cluster, leader = z.Meta.Name, z.Meta.Leader
	}
	labels := []label{{"cluster", cluster}, {"domain", z.Config.Domain}, {"meta_leader", leader}}
	for _, a := range z.Details {
		s.emitJetStreamAccount(a, labels)
	}
	s.emitLatencies(z.Details)
	if z.Causes != nil {
		s.emitCauses(z.Causes)
	}
}

// maxStorage returns max_file_store, or the size that file streams can reach if the disk ends before that. Their share
// of a limit that they cannot reach would warn nobody.
func maxStorage(z *api.Jsz) int64 {
	available, isKnown := z.AvailableBytes[api.FileStorage]
	if !isKnown {
		return z.Config.MaxStore
	}
	return min(z.Config.MaxStore, int64(z.Storage)+available)
}

// emitCauses emits every cause for each account that has consumers here, so that a series does not begin with its first
// alarm. [I-14]
func (s *metricEmitter) emitCauses(report *api.CauseReport) {
	for _, a := range report.Accounts {
		labels := accountLabels(a.ID, a.Name)
		for _, cause := range api.Causes() {
			s.emitGauge("midge_consumers", float64(a.Counts[cause]), appendLabels(labels, label{"cause", string(cause)})...)
		}
		s.emitGauge("midge_stream_problems", float64(a.NumProblems), labels...)
	}
}

func (s *metricEmitter) emitJetStreamAccount(a *api.AccountDetail, labels []label) {
	labels = appendLabels(labels, label{"account", a.Name}, label{"account_id", a.ID})
	s.emitGauge("jetstream_account_memory_used", float64(a.Memory), labels...)
	s.emitGauge("jetstream_account_storage_used", float64(a.Storage), labels...)
	s.emitGauge("jetstream_account_max_memory", float64(a.ReservedMemory), labels...)
	s.emitGauge("jetstream_account_max_storage", float64(a.ReservedStorage), labels...)
	for _, st := range a.Streams {
		s.emitStream(st, labels)
	}
}

func (s *metricEmitter) emitStream(st *api.StreamDetail, labels []label) {
	labels = appendLabels(labels, label{"stream_name", st.Name}, label{"stream_leader", leaderName(st.Cluster)})
	if n := st.State; n != nil {
		s.emitGauge("jetstream_stream_total_messages", float64(n.Messages), labels...)
		s.emitGauge("jetstream_stream_total_bytes", float64(n.Bytes), labels...)
		s.emitGauge("jetstream_stream_first_seq", float64(n.FirstSeq), labels...)
		s.emitGauge("jetstream_stream_last_seq", float64(n.LastSeq), labels...)
		s.emitGauge("jetstream_stream_consumer_count", float64(n.Consumers), labels...)
		s.emitGaugeUnlessZero("jetstream_stream_subject_count", float64(n.NumSubjects), labels...)
		s.emitGaugeUnlessZero("jetstream_stream_deleted_count", float64(n.NumDeleted), labels...)
	}
	if c := st.Config; c != nil {
		s.emitGauge("jetstream_stream_limit_bytes", float64(c.MaxBytes), labels...)
		s.emitGauge("jetstream_stream_limit_messages", float64(c.MaxMsgs), labels...)
	}
	for _, c := range st.Consumers {
		of := appendLabels(labels, label{"consumer_name", c.Name}, label{"consumer_leader", leaderName(c.Cluster)})
		s.emitGauge("jetstream_consumer_num_ack_pending", float64(c.NumAckPending), of...)
		s.emitGauge("jetstream_consumer_num_redelivered", float64(c.NumRedelivered), of...)
		s.emitGauge("jetstream_consumer_num_waiting", float64(c.NumWaiting), of...)
		s.emitGauge("jetstream_consumer_num_pending", float64(c.NumPending), of...)
		s.emitGauge("jetstream_consumer_delivered_consumer_seq", float64(c.Delivered.Consumer), of...)
		s.emitGauge("jetstream_consumer_delivered_stream_seq", float64(c.Delivered.Stream), of...)
		s.emitGauge("jetstream_consumer_ack_floor_consumer_seq", float64(c.AckFloor.Consumer), of...)
		s.emitGauge("jetstream_consumer_ack_floor_stream_seq", float64(c.AckFloor.Stream), of...)
	}
}

// leaderName returns the name of the leader of a stream or consumer, or "" if none is reported.
func leaderName(c *api.ClusterInfo) string {
	if c == nil {
		return ""
	}
	return c.Leader
}
