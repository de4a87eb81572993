package api

import (
	"strings"
	"testing"
	"time"
)

// consumerEnvForStream returns the ConsumerEnv for a stream with the subject c.> and the given extra JSON fields.
func consumerEnvForStream(t *testing.T, fields string) *ConsumerEnv {
	t.Helper()
	if fields != "" {
		fields = "," + fields
	}
	return &ConsumerEnv{Stream: mustPrepareStream(t, `{"name":"C","subjects":["c.>"]`+fields+`}`)}
}

// prepareConsumer decodes a consumer configuration from JSON, and calls Prepare on it.
func prepareConsumer(t *testing.T, body string, env *ConsumerEnv, pedantic bool) (*ConsumerConfig, *Error) {
	t.Helper()
	c := new(ConsumerConfig)
	if err := Decode([]byte(body), c, true); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return c, c.Prepare(env, pedantic)
}

// preparedConsumer is like prepareConsumer, but fails the test if the configuration is invalid.
func preparedConsumer(t *testing.T, body string) *ConsumerConfig {
	t.Helper()
	c, err := prepareConsumer(t, body, consumerEnvForStream(t, ""), false)
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return c
}

// checkConsumerRows validates each row's consumer configuration against a stream with the given extra JSON fields, and
// checks for the expected error.
func checkConsumerRows(t *testing.T, fields string, rows []row) {
	t.Helper()
	env := consumerEnvForStream(t, fields)
	checkRows(t, rows, func(body string) *Error {
		_, err := prepareConsumer(t, body, env, false)
		return err
	})
}

// [J-31] [jetstream-consumers.md 3]
func TestConsumerNamesAndTexts(t *testing.T) {
	metadata := func(n int) string { return `{"metadata":{"k":"` + strings.Repeat("v", n-1) + `"}}` }
	checkConsumerRows(t, "", []row{
		{`{}`, ``},
		{`{"name":"a.b"}`, `500/10052 consumer name can not contain '.', '*', '>', '\', '/'`},
		{`{"durable_name":"a*b"}`, `500/10052 consumer durable name can not contain '.', '*', '>', '\', '/'`},
		{`{"durable_name":"a","name":"b"}`, `400/10132 Consumer Durable and Name have to be equal if both are provided`},
		{`{"description":"` + strings.Repeat("d", 4096) + `"}`, ``},
		{`{"description":"` + strings.Repeat("d", 4097) + `"}`, `400/10107 consumer description is too long, maximum allowed is 4096`},
		{metadata(131072), ``},
		{metadata(131073), `400/10135 consumer metadata exceeds maximum size of 128KB`},
		{`{"num_replicas":-1}`, `400/10133 replicas count cannot be negative`},
		{`{"num_replicas":3}`, `400/10126 consumer config replica count exceeds parent stream`},
	})
	checkConsumerRows(t, `"retention":"interest","num_replicas":3`, []row{
		{`{"num_replicas":0}`, ``},
		{`{"num_replicas":3}`, ``},
		{`{"num_replicas":1}`, `400/10134 consumer config replicas must match interest retention stream's replicas`},
	})
	checkConsumerRows(t, `"num_replicas":3`, []row{{`{"num_replicas":1}`, ``}})
	if got := formatError(CheckConsumerNameLength(strings.Repeat("n", 256))); got != `400/10102 consumer name is too long, maximum allowed is 255` {
		t.Error(got)
	}
	if err := CheckConsumerNameLength(strings.Repeat("n", 255)); err != nil {
		t.Error(err)
	}
}

// [J-31] [jetstream-consumers.md 3]
func TestConsumerDelivery(t *testing.T) {
	checkConsumerRows(t, "", []row{
		{`{"deliver_subject":"d"}`, ``},
		{`{"deliver_subject":"d.*"}`, `400/10079 consumer deliver subject has wildcards`},
		{`{"deliver_subject":"d..*"}`, `400/10079 consumer deliver subject has wildcards`},
		{`{"deliver_subject":"d..x"}`, `400/10112 invalid push consumer deliver subject`},
		{`{"deliver_subject":"c.9"}`, `400/10081 consumer deliver subject forms a cycle`},
		{`{"deliver_subject":"d","max_waiting":5}`, `400/10080 consumer in push mode can not set max waiting`},
		{`{"deliver_subject":"d","max_ack_pending":5}`, `400/10082 consumer requires ack policy for max ack pending`},
		{`{"deliver_subject":"d","max_ack_pending":-1}`, ``},
		{`{"deliver_subject":"d","idle_heartbeat":1000000}`, `400/10083 consumer idle heartbeat needs to be >= 100ms`},
		{`{"deliver_subject":"d","idle_heartbeat":100000000,"flow_control":true}`, ``},
		{`{"deliver_subject":"d","flow_control":true}`, `400/10108 consumer with flow control also needs heartbeats`},
		{`{"deliver_subject":"d","rate_limit_bps":1000}`, ``},
		{`{"rate_limit_bps":1000}`, `400/10086 consumer in pull mode can not have rate limit set`},
		{`{"idle_heartbeat":1000000000}`, `400/10088 consumer idle heartbeat requires a push based consumer`},
		{`{"flow_control":true}`, `400/10089 consumer flow control requires a push based consumer`},
		{`{"max_expires":999999}`, `400/10115 consumer max request expires needs to be >= 1ms`},
		{`{"max_expires":1000000}`, ``},
		{`{"direct":true}`, `400/10090 consumer direct requires a push based consumer`},
		{`{"direct":true,"deliver_subject":"d","durable_name":"a"}`, `400/10091 consumer direct requires an ephemeral consumer`},
		{`{"direct":true,"deliver_subject":"d"}`, ``},
	})
	checkConsumerRows(t, `"retention":"workqueue"`, []row{
		{`{"ack_policy":"none"}`, `400/10084 consumer in pull mode requires explicit ack policy on workqueue stream`},
		{`{"ack_policy":"explicit"}`, ``},
	})
}

// [J-31] [jetstream-consumers.md 3]
func TestConsumerAcks(t *testing.T) {
	checkConsumerRows(t, "", []row{
		{`{"ack_policy":"explicit","backoff":[1000000000,-1]}`, `400/10184 consumer backoff needs to be positive`},
		{`{"ack_policy":"explicit","backoff":[-1],"ack_wait":-1}`, `400/10184 consumer backoff needs to be positive`},
		{`{"ack_policy":"explicit","ack_wait":-1}`, `400/10183 consumer ack wait needs to be positive`},
		{`{"ack_policy":"explicit","max_deliver":1,"backoff":[1000000000,2000000000]}`, `400/10116 max deliver is required to be > length of backoff values`},
		{`{"ack_policy":"explicit","max_deliver":2,"backoff":[1000000000,2000000000]}`, ``},
		{`{"ack_policy":"explicit","backoff":[1000000000,2000000000]}`, ``},
		{`{"sample_freq":"100%"}`, ``},
		{`{"sample_freq":"7"}`, ``},
		{`{"sample_freq":"x"}`, `400/10095 failed to parse consumer sampling configuration: strconv.Atoi: parsing "x": invalid syntax`},
		{`{"sample_freq":"-3"}`, `400/10095 failed to parse consumer sampling configuration: <nil>`},
	})
}

// [J-106] [jetstream-consumers.md 3]
func TestConsumerFlowControlAcks(t *testing.T) {
	const fc = `"ack_policy":"flow_control","deliver_subject":"d"`
	checkConsumerRows(t, "", []row{
		{`{` + fc + `,"max_ack_pending":5}`, ``},
		{`{"ack_policy":"flow_control","max_ack_pending":5}`, `400/10218 flow control ack policy requires a push based consumer`},
		{`{` + fc + `,"max_ack_pending":5,"idle_heartbeat":999999999}`, `500/10052 flow control ack policy heartbeat needs to be between 1s and 1m0s`},
		{`{` + fc + `,"max_ack_pending":5,"idle_heartbeat":60000000001}`, `500/10052 flow control ack policy heartbeat needs to be between 1s and 1m0s`},
		{`{` + fc + `}`, ``},
		{`{` + fc + `,"max_ack_pending":-1}`, `400/10220 flow control ack policy requires max ack pending`},
		{`{` + fc + `,"max_ack_pending":5,"ack_wait":1}`, `400/10221 flow control ack policy requires unset ack wait`},
		{`{` + fc + `,"max_ack_pending":5,"backoff":[1]}`, `400/10221 flow control ack policy requires unset ack wait`},
		{`{` + fc + `,"max_ack_pending":5,"max_deliver":3}`, `400/10222 flow control ack policy requires unset max deliver`},
	})
	c := preparedConsumer(t, `{`+fc+`,"max_ack_pending":5}`)
	if !c.FlowControl || c.Heartbeat != time.Second || c.AckWait != 0 {
		t.Errorf("%+v", c)
	}
}

// [J-31] [jetstream-consumers.md 3]
func TestConsumerFilters(t *testing.T) {
	checkConsumerRows(t, "", []row{
		{`{"filter_subject":"c.1","filter_subjects":["c.2"]}`, `400/10136 consumer cannot have both FilterSubject and FilterSubjects specified`},
		{`{"filter_subjects":["c.1",""]}`, `400/10139 consumer filter in FilterSubjects cannot be empty`},
		{`{"filter_subject":"c..1"}`, `500/10052 consumer filter subject is not valid: c..1`},
		{`{"filter_subjects":["c.*","c.2"]}`, `400/10138 consumer subject filters cannot overlap`},
		{`{"filter_subjects":["c.2","c.*"]}`, `400/10138 consumer subject filters cannot overlap`},
		{`{"filter_subjects":["c.2","c.2"]}`, `400/10138 consumer subject filters cannot overlap`},
		{`{"filter_subjects":["c.1.*","c.*.2"]}`, ``}, // neither is within the other
		{`{"filter_subject":"elsewhere"}`, ``},        // a filter need not match the stream's subjects
	})
}

// If a configuration has two errors, the reported one is the same as in nats-server 2.9.10. [J-34]
// [jetstream-consumers.md 3]
func TestConsumerStartPositions(t *testing.T) {
	const start = `400/10094 consumer delivery policy is deliver `
	const at = `"opt_start_time":"2026-01-01T00:00:00Z"`
	checkConsumerRows(t, "", []row{
		{`{"deliver_policy":"by_start_sequence"}`, start + `by start sequence, but optional start sequence is not set`},
		{`{"deliver_policy":"by_start_sequence","opt_start_seq":4,` + at + `}`, start + `by start sequence, but optional start time is also set`},
		{`{"deliver_policy":"by_start_sequence","opt_start_seq":4}`, ``},
		{`{"deliver_policy":"by_start_time"}`, start + `by start time, but optional start time is not set`},
		{`{"deliver_policy":"by_start_time","opt_start_seq":4}`, start + `by start time, but optional start time is not set`},
		{`{"deliver_policy":"by_start_time","opt_start_seq":4,` + at + `}`, start + `by start time, but optional start start sequence is also set`},
		{`{"deliver_policy":"by_start_time",` + at + `}`, ``},
		{`{"deliver_policy":"all","opt_start_seq":3}`, start + `all, but optional start sequence is also set`},
		{`{"deliver_policy":"all",` + at + `}`, start + `all, but optional start time is also set`},
		{`{"deliver_policy":"last","opt_start_seq":3}`, start + `last, but optional start sequence is also set`},
		{`{"deliver_policy":"last",` + at + `}`, start + `last, but optional start time is also set`},
		{`{"deliver_policy":"new","opt_start_seq":3}`, start + `new, but optional start sequence is also set`},
		{`{"deliver_policy":"new",` + at + `}`, start + `new, but optional start time is also set`},
		{`{"deliver_policy":"last_per_subject"}`, start + `last per subject, but optional filter subject is not set`},
		{`{"deliver_policy":"last_per_subject","opt_start_seq":4}`, start + `last per subject, but optional start sequence is also set`},
		{`{"deliver_policy":"last_per_subject","filter_subject":"c.*"}`, ``},
		{`{"deliver_policy":"last_per_subject","filter_subjects":["c.1","c.2"]}`, ``},
	})
}

// [J-103] [jetstream-consumers.md 3]
func TestConsumerPriorities(t *testing.T) {
	const badGroup = `400/10162 Valid priority group name must match A-Z, a-z, 0-9, -_/=)+ and may not exceed 16 characters`
	checkConsumerRows(t, "", []row{
		{`{"priority_policy":"overflow","priority_groups":["A"]}`, ``},
		{`{"priority_policy":"overflow","priority_groups":["A"],"deliver_subject":"d"}`, `400/10178 priority groups can not be used with push consumers`},
		{`{"priority_policy":"overflow"}`, `400/10159 Setting PriorityPolicy requires at least one PriorityGroup to be set`},
		{`{"priority_policy":"prioritized","priority_groups":["A",""]}`, `400/10161 Group name cannot be an empty string`},
		{`{"priority_policy":"prioritized","priority_groups":["a b"]}`, badGroup},
		{`{"priority_policy":"prioritized","priority_groups":["a\n"]}`, badGroup},
		{`{"priority_policy":"prioritized","priority_groups":["a/_=-90123456789Z"]}`, badGroup},
		{`{"priority_policy":"prioritized","priority_groups":["a/_=-9012345678Z"]}`, ``},
		{`{"priority_groups":["A"]}`, `400/10196 consumer can not have priority groups when policy is none`},
		{`{"priority_policy":"none","priority_groups":["A"]}`, `400/10196 consumer can not have priority groups when policy is none`},
		{`{"priority_timeout":1000000000}`, `400/10197 PinnedTTL cannot be set when PriorityPolicy is none`},
	})
	c := preparedConsumer(t, `{"priority_policy":"pinned_client","priority_groups":["A"]}`)
	if c.PinnedTTL != 2*time.Minute {
		t.Errorf("a pin lasts %v by default", c.PinnedTTL)
	}
}

// [J-108] [J-123] [J-125]
func TestConsumerLimits(t *testing.T) {
	env := consumerEnvForStream(t, `"consumer_limits":{"inactive_threshold":60000000000,"max_ack_pending":30}`)
	env.MaxAckPending, env.MaxBatch = 20, 50
	checkRows(t, []row{
		{`{"ack_policy":"explicit","max_ack_pending":20}`, ``},
		{`{"ack_policy":"explicit","max_ack_pending":21}`, `400/10121 consumer max ack pending exceeds system limit of 20`},
		{`{"ack_policy":"explicit","max_ack_pending":-1}`, ``}, // as much as is allowed
		{`{"ack_policy":"none","max_ack_pending":21}`, `400/10121 consumer max ack pending exceeds system limit of 20`},
		{`{"ack_policy":"none","max_batch":50}`, ``},
		{`{"ack_policy":"none","max_batch":51}`, `400/10125 consumer max request batch exceeds server limit of 50`},
		{`{"ack_policy":"none","inactive_threshold":60000000000}`, ``},
		{`{"ack_policy":"none","inactive_threshold":60000000001}`, `400/10153 consumer inactive threshold exceeds system limit of 1m0s`},
	}, func(body string) *Error {
		_, err := prepareConsumer(t, body, env, false)
		return err
	})
	env.MaxAckPending = 0
	checkRows(t,
		[]row{{`{"ack_policy":"all","max_ack_pending":31}`, `400/10121 consumer max ack pending exceeds system limit of 30`}}, func(body string) *Error {
			_, err := prepareConsumer(t, body, env, false)
			return err
		})
}

// [J-31] [J-108] [jetstream-consumers.md 2]
func TestConsumerDefaults(t *testing.T) {
	const limited = `"consumer_limits":{"inactive_threshold":60000000000,"max_ack_pending":30}`
	for _, c := range []struct{ stream, body, want string }{
		{``, `{"durable_name":"D"}`, `"durable_name":"D","max_waiting":512`},
		{``, `{}`, `"max_waiting":512,"inactive_threshold":5000000000`},
		{``, `{"ack_policy":"explicit","mem_storage":true}`,
			`"ack_policy":"explicit","ack_wait":30000000000,"max_waiting":512,"max_ack_pending":1000,"inactive_threshold":5000000000,"mem_storage":true`},
		{``, `{"durable_name":"P","deliver_subject":"d","ack_policy":"all"}`,
			`"durable_name":"P","deliver_subject":"d","ack_policy":"all","ack_wait":30000000000,"max_ack_pending":1000`},
		{``, `{"durable_name":"D","ack_policy":"explicit","backoff":[1000000000,2000000000],"ack_wait":5000000000,"max_deliver":-7,"max_ack_pending":-9}`,
			`"durable_name":"D","ack_policy":"explicit","backoff":[1000000000,2000000000],"ack_wait":1000000000,"max_waiting":512,"max_ack_pending":-1`},
		{``, `{"durable_name":"D","backoff":[1000000000],"max_deliver":3}`,
			`"durable_name":"D","backoff":[1000000000],"ack_wait":1000000000,"max_deliver":3,"max_waiting":512`},
		{
			``, `{"durable_name":"D","max_waiting":-1,"max_batch":-1,"max_bytes":-1,"max_expires":-1,"idle_heartbeat":-1,` +
				`"inactive_threshold":-1,"priority_timeout":-1}`,
			`"durable_name":"D","max_waiting":512`,
		},
		{limited, `{"ack_policy":"explicit"}`,
			`"ack_policy":"explicit","ack_wait":30000000000,"max_waiting":512,"max_ack_pending":30,"inactive_threshold":60000000000`},
		// A push consumer without acknowledgements does not inherit the stream's max_ack_pending, which would make it
		// invalid.
		{limited, `{"ack_policy":"none","deliver_subject":"d"}`, `"deliver_subject":"d","inactive_threshold":60000000000`},
		{limited, `{"durable_name":"D"}`, `"durable_name":"D","max_waiting":512,"max_ack_pending":30,"inactive_threshold":60000000000`},
	} {
		got, err := prepareConsumer(t, c.body, consumerEnvForStream(t, c.stream), false)
		if err != nil {
			t.Errorf("%s: %v", c.body, err)
			continue
		}
		// The fields in c.want override these defaults, because the last of two JSON fields with the same name wins.
		expectSameJSON(t, marshal(t, got),
			`{"deliver_policy":"all","ack_policy":"none","max_deliver":-1,"replay_policy":"instant","num_replicas":0,`+c.want+`}`)
	}
	env := &ConsumerEnv{Stream: consumerEnvForStream(t, "").Stream, MaxAckPending: 20, MaxBatch: 50}
	if c, err := prepareConsumer(t, `{"ack_policy":"explicit"}`, env, false); err != nil || c.MaxAckPending != 20 || c.MaxRequestBatch != 50 {
		t.Errorf("%+v, %v", c, err)
	}
}

// [J-107] [jetstream-consumers.md 2]
func TestConsumerChecksPedantic(t *testing.T) {
	const pedantic = `400/10157 pedantic mode: `
	limited := consumerEnvForStream(t, `"consumer_limits":{"inactive_threshold":60000000000,"max_ack_pending":30}`)
	rows := []row{
		{`{"durable_name":"D","ack_policy":"explicit","ack_wait":5,"backoff":[6]}`, pedantic + `first backoff value has to equal batch AckWait`},
		{`{"durable_name":"D","ack_policy":"explicit"}`, pedantic + `max_ack_pending must be set if it's configured in stream limits`},
		{`{"ack_policy":"explicit","max_ack_pending":5}`, pedantic + `inactive_threshold must be set if it's configured in stream limits`},
		{`{"max_ack_pending":-2}`, pedantic + `max_ack_pending must be set to -1`},
		{`{"durable_name":"D","ack_policy":"explicit","max_ack_pending":5}`, pedantic + `inactive_threshold must be set if it's configured in stream limits`},
		{`{"ack_policy":"explicit","backoff":[6]}`, pedantic + `first backoff value has to equal batch AckWait`},
		{`{"max_deliver":-2}`, pedantic + `max_deliver must be set to -1`},
		{`{"durable_name":"D","ack_policy":"explicit","max_ack_pending":5,"inactive_threshold":5,"ack_wait":6,"backoff":[6]}`, ``},
	}
	for _, field := range []string{"max_waiting", "max_batch", "max_bytes", "max_expires", "idle_heartbeat", "inactive_threshold", "priority_timeout"} {
		rows = append(rows, row{`{"` + field + `":-1}`, pedantic + field + ` must not be negative`})
	}
	checkRows(t, rows, func(body string) *Error {
		_, err := prepareConsumer(t, body, limited, true)
		return err
	})
}

// The test fixes the errors of a consumer configuration one by one, to check the order in which they are reported.
// [J-31]
func TestConsumerChecksInOrder(t *testing.T) {
	c := ConsumerConfig{Name: "a.b", Durable: "D", Replicas: 3, AckPolicy: AckExplicit, AckWait: -1, MaxDeliver: 1, BackOff: []time.Duration{-1, 2},
		Description: strings.Repeat("d", 5000), RateLimit: 5, MaxAckPending: 99, Direct: true, FilterSubjects: []string{""},
		OptStartSeq: 3, SampleFrequency: "x", Metadata: map[string]string{"k": strings.Repeat("v", 200_000)}, PriorityGroups: []string{"A"}}
	env := consumerEnvForStream(t, "")
	env.MaxAckPending = 20
	for _, step := range []struct {
		want uint16
		fix  func()
	}{
		{10052, func() { c.Name = "N" }},
		{10126, func() { c.Replicas = 0 }},
		{10184, func() { c.BackOff[0] = 1 }},
		{10116, func() { c.BackOff = nil }},
		{10183, func() { c.AckWait = 1 }},
		{10107, func() { c.Description = "" }},
		{10086, func() { c.RateLimit = 0 }},
		{10121, func() { c.MaxAckPending = 0 }},
		{10090, func() { c.Direct = false }},
		{10139, func() { c.FilterSubjects = nil }},
		{10094, func() { c.OptStartSeq = 0 }},
		{10095, func() { c.SampleFrequency = "" }},
		{10132, func() { c.Name = "D" }},
		{10135, func() { c.Metadata = nil }},
		{10196, func() { c.PriorityGroups = nil }},
	} {
		try := c
		if err := try.Prepare(env, false); err == nil || err.ErrCode != step.want {
			t.Fatalf("%v, want %d", err, step.want)
		}
		step.fix()
	}
	if err := c.Prepare(env, false); err != nil {
		t.Errorf("all is fixed: %v", err)
	}
}

// [J-27] [jetstream-consumers.md 3]
func TestWorkQueueConsumers(t *testing.T) {
	const unfiltered = `400/10099 multiple non-filtered consumers not allowed on workqueue stream`
	const twice = `400/10100 filtered consumer not unique on workqueue stream`
	one := `{"ack_policy":"explicit","filter_subjects":["w.1","w.3.>"]}`
	for _, c := range []struct{ body, other, want string }{
		{`{"ack_policy":"explicit"}`, ``, ``},
		{`{"ack_policy":"all"}`, ``, `400/10098 workqueue stream requires explicit ack`},
		{`{"ack_policy":"none","deliver_subject":"d"}`, ``, `400/10098 workqueue stream requires explicit ack`},
		// the consumer of a mirror or source
		{`{"ack_policy":"none","deliver_subject":"d","direct":true}`, ``, ``},
		// a mirror or source that resumes
		{`{"ack_policy":"none","deliver_subject":"d","direct":true,"deliver_policy":"by_start_sequence","opt_start_seq":7}`, ``, ``},
		{`{"ack_policy":"explicit","deliver_policy":"last"}`, ``, `400/10101 consumer must be deliver all on workqueue stream`},
		{`{"ack_policy":"explicit","deliver_policy":"last"}`, `{"ack_policy":"explicit"}`, `400/10101 consumer must be deliver all on workqueue stream`},
		{`{"ack_policy":"explicit"}`, `{"ack_policy":"explicit"}`, unfiltered},
		{`{"ack_policy":"explicit"}`, one, unfiltered},
		{`{"ack_policy":"flow_control","deliver_subject":"d"}`, ``, ``},
		{`{"ack_policy":"flow_control","deliver_subject":"d"}`, `{"ack_policy":"explicit"}`, unfiltered},
		{`{"ack_policy":"flow_control","deliver_subject":"d","filter_subject":"w.1"}`, one, twice},
		{`{"ack_policy":"explicit","filter_subject":"w.2"}`, `{"ack_policy":"explicit"}`, twice},
		{`{"ack_policy":"explicit","filter_subject":"w.2"}`, one, ``},
		{`{"ack_policy":"explicit","filter_subject":"w.1"}`, one, twice},
		{`{"ack_policy":"explicit","filter_subject":"w.3.4"}`, one, twice},
		{`{"ack_policy":"explicit","filter_subjects":["w.2","*.1"]}`, one, twice},
	} {
		var others []*ConsumerConfig
		if c.other != "" {
			others = []*ConsumerConfig{preparedConsumer(t, c.other)}
		}
		if got := formatError(preparedConsumer(t, c.body).CheckWorkQueue(others)); got != c.want {
			t.Errorf("%s beside %s: %q, want %q", c.body, c.other, got, c.want)
		}
	}
}
