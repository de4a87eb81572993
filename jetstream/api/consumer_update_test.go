package api

import (
	"maps"
	"testing"
)

// [J-32] [jetstream-consumers.md 4]
func TestConsumerUpdates(t *testing.T) {
	const no = `500/10012 `
	for _, c := range []struct{ from, to, want string }{
		{``, `"description":"x","ack_wait":5000000000,"max_deliver":7,"backoff":[1,2],"filter_subject":"c.b","sample_freq":"5%",` +
			`"max_ack_pending":9,"headers_only":true,"max_batch":5,"max_expires":5000000,"max_bytes":7,"inactive_threshold":5000000000,` +
			`"num_replicas":1,"metadata":{"a":"b"},"priority_policy":"overflow","priority_groups":["A"]`, ``},
		{`"deliver_subject":"d"`, `"deliver_subject":"e","deliver_group":"g","rate_limit_bps":100`, ``},
		{``, `"deliver_policy":"last"`, no + `deliver policy can not be updated`},
		{`"deliver_policy":"by_start_sequence","opt_start_seq":1`, `"deliver_policy":"by_start_sequence","opt_start_seq":2`,
			no + `start sequence can not be updated`},
		{`"deliver_policy":"by_start_time","opt_start_time":"2026-01-01T00:00:00Z"`,
			`"deliver_policy":"by_start_time","opt_start_time":"2026-01-01T00:00:01Z"`, no + `start time can not be updated`},
		{`"deliver_policy":"by_start_time","opt_start_time":"2026-01-01T00:00:00Z"`,
			`"deliver_policy":"by_start_time","opt_start_time":"2026-01-01T01:00:00+01:00"`, ``},
		{``, `"ack_policy":"all"`, no + `ack policy can not be updated`},
		{``, `"replay_policy":"original"`, no + `replay policy can not be updated`},
		{`"deliver_subject":"d"`, `"deliver_subject":"d","idle_heartbeat":1000000000`, no + `heart beats can not be updated`},
		{`"deliver_subject":"d","idle_heartbeat":1000000000`, `"deliver_subject":"d","idle_heartbeat":1000000000,"flow_control":true`,
			no + `flow control can not be updated`},
		{``, `"mem_storage":true`, no + `storage type can not be updated`},
		{``, `"max_waiting":5`, no + `max waiting can not be updated`},
		{``, `"deliver_subject":"d"`, no + `can not update pull consumer to push based`},
		{`"deliver_subject":"d"`, ``, no + `can not update push consumer to pull based`},
	} {
		old, next := preparedConsumer(t, consumerJSON(c.from)), preparedConsumer(t, consumerJSON(c.to))
		if got := formatError(CheckConsumerUpdate(old, next)); got != c.want {
			t.Errorf("{%s} to {%s}: %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

// consumerJSON returns the configuration of D with extra JSON fields.
func consumerJSON(fields string) string {
	if fields != "" {
		fields = "," + fields
	}
	return `{"durable_name":"D","name":"D","ack_policy":"explicit"` + fields + `}`
}

// Equal decides whether a create request matches an existing consumer, in which case the request succeeds. [J-31]
// [jetstream-consumers.md 4]
func TestConsumerEqual(t *testing.T) {
	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{``, `"deliver_policy":"all","replay_policy":"instant","ack_wait":30000000000,"max_deliver":-1,"max_waiting":512,"max_ack_pending":1000`, true},
		{``, `"deliver_policy":"undefined","priority_policy":"none","filter_subjects":[],"backoff":[],"metadata":{},"priority_groups":[]`, true},
		{``, `"metadata":{"_nats.ver":"x"}`, true},
		{``, `"description":"x"`, false},
		{``, `"filter_subject":"c.1"`, false},
		{`"filter_subject":"c.1"`, `"filter_subjects":["c.1"]`, false},
	} {
		a, b := preparedConsumer(t, consumerJSON(c.a)), preparedConsumer(t, consumerJSON(c.b))
		a.Stamp()
		a = jsonRoundTrip(t, a)
		if a.Equal(b) != c.equal || b.Equal(a) != c.equal {
			t.Errorf("{%s} and {%s}: equal is %v", c.a, c.b, !c.equal)
		}
	}
}

// [J-16] [jetstream-api.md 5.5]
func TestConsumerLevels(t *testing.T) {
	for fields, want := range map[string]string{
		``: "0", `"pause_until":"0001-01-01T00:00:00Z"`: "0", `"priority_policy":"none"`: "0",
		`"pause_until":"2099-01-01T00:00:00Z"`:                 "1",
		`"priority_policy":"overflow","priority_groups":["A"]`: "1",
	} {
		c := preparedConsumer(t, consumerJSON(fields))
		c.Stamp()
		if !maps.Equal(c.Metadata, map[string]string{"_nats.req.level": want}) {
			t.Errorf("{%s}: %v, want level %s", fields, c.Metadata, want)
		}
		if shown := c.Shown().Metadata; shown["_nats.level"] != "5" || shown["_nats.ver"] != Version || len(shown) != 3 || len(c.Metadata) != 1 {
			t.Errorf("{%s} shows %v of %v", fields, shown, c.Metadata)
		}
	}
	c := preparedConsumer(t, `{"ack_policy":"flow_control","deliver_subject":"d","max_ack_pending":5}`)
	c.Stamp()
	if c.Metadata["_nats.req.level"] != "4" {
		t.Errorf("acks by flow control: %v", c.Metadata)
	}
}
