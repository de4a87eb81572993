package api

import (
	"encoding/json"
	"reflect"
	"testing"
)

// Captured responses to create requests. [jetstream-api.md 5.2] [jetstream-consumers.md 4]
const (
	capturedStream = `{"type":"io.nats.jetstream.api.v1.stream_create_response","config":{"name":"S1","subjects":["s1.>"],
		"retention":"limits","max_consumers":-1,"max_msgs":-1,"max_bytes":-1,"max_age":0,"max_msgs_per_subject":-1,"max_msg_size":-1,
		"discard":"old","storage":"file","num_replicas":1,"duplicate_window":120000000000,"compression":"none","allow_direct":false,
		"mirror_direct":false,"sealed":false,"deny_delete":false,"deny_purge":false,"allow_rollup_hdrs":false,"consumer_limits":{},
		"allow_msg_ttl":false,"metadata":{"_nats.level":"5","_nats.req.level":"0","_nats.ver":"2.15.4"}},
		"created":"2026-11-22T08:25:18.659220505Z","state":{"messages":0,"bytes":0,"first_seq":0,"first_ts":"0001-01-01T00:00:00Z",
		"last_seq":0,"last_ts":"0001-01-01T00:00:00Z","consumer_count":0},"ts":"2026-11-22T08:25:18.661806373Z","did_create":true}`

	capturedConsumer = `{"type":"io.nats.jetstream.api.v1.consumer_create_response","stream_name":"C1","name":"D",
		"created":"2026-11-22T08:27:16.674012716Z","config":{"durable_name":"D","name":"D","deliver_policy":"all","ack_policy":"explicit",
		"ack_wait":30000000000,"max_deliver":-1,"replay_policy":"instant","max_waiting":512,"max_ack_pending":1000,"num_replicas":0,
		"metadata":{"_nats.level":"5","_nats.req.level":"0","_nats.ver":"2.15.4"}},"delivered":{"consumer_seq":0,"stream_seq":0},
		"ack_floor":{"consumer_seq":0,"stream_seq":0},"num_ack_pending":0,"num_redelivered":0,"num_waiting":0,"num_pending":5,
		"ts":"2026-11-22T08:27:16.675Z"}`
)

// expectSameJSON compares two texts as JSON.
func expectSameJSON(t *testing.T, got []byte, want string) {
	t.Helper()
	var g, w any
	if err := json.Unmarshal(got, &g); err != nil {
		t.Fatalf("%s: %v", got, err)
	}
	if err := json.Unmarshal([]byte(want), &w); err != nil {
		t.Fatalf("%s: %v", want, err)
	}
	if !reflect.DeepEqual(g, w) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// [J-9] [J-31] nats-server's responses to minimal create requests.
func TestCreateWithDefaults(t *testing.T) {
	var stream StreamCreateResponse
	if err := Decode([]byte(capturedStream), &stream, true); err != nil {
		t.Fatal(err)
	}
	stream.Config = nil
	s := mustPrepareStream(t, `{"name":"S1","subjects":["s1.>"]}`)
	s.Stamp()
	stream.Config = s.Shown()
	expectSameJSON(t, marshal(t, &stream), capturedStream)

	var consumer ConsumerResponse
	if err := Decode([]byte(capturedConsumer), &consumer, true); err != nil {
		t.Fatal(err)
	}
	c := preparedConsumer(t, `{"name":"D","durable_name":"D","ack_policy":"explicit"}`)
	c.Stamp()
	consumer.Config = c.Shown()
	expectSameJSON(t, marshal(t, &consumer), capturedConsumer)
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// nats-server's responses have the fields of these types and no others, and omit the same zero values.
func TestCapturedResponsesRoundTrip(t *testing.T) {
	for _, c := range []struct {
		into any
		text string
	}{
		{new(StreamCreateResponse), capturedStream},
		{new(ConsumerResponse), capturedConsumer},
		{new(AccountInfoResponse), `{"type":"io.nats.jetstream.api.v1.account_info_response","memory":0,"storage":98,"reserved_memory":0,
			"reserved_storage":601000,"streams":2,"consumers":2,"limits":{"max_memory":1048576,"max_storage":1048576,"max_streams":2,
			"max_consumers":2,"max_ack_pending":20,"memory_max_stream_bytes":-1,"storage_max_stream_bytes":614400,"max_bytes_required":true},
			"domain":"hub","api":{"level":5,"total":16,"errors":10}}`},
		{new(AccountInfoResponse), errorResponseJSON("account_info", "")},
		{new(StreamCreateResponse), errorResponseJSON("stream_create", "")},
		{new(ConsumerResponse), errorResponseJSON("consumer_create", "")},
		{new(MsgGetResponse), errorResponseJSON("stream_msg_get", "")},
		{new(SuccessResponse), errorResponseJSON("stream_delete", "")},
		{new(PurgeResponse), errorResponseJSON("stream_purge", `,"purged":0`)},
		{new(StreamInfoResponse), errorResponseJSON("stream_info", `,"total":0,"offset":0,"limit":0`)},
		{new(StreamNamesResponse), errorResponseJSON("stream_names", `,"total":0,"offset":0,"limit":0,"streams":null`)},
		{new(StreamNamesResponse), `{"type":"io.nats.jetstream.api.v1.stream_names_response","total":3,"offset":0,"limit":1024,"streams":["S1","S2","S3"]}`},
		{new(StreamListResponse), `{"type":"io.nats.jetstream.api.v1.stream_list_response","total":0,"offset":0,"limit":256,"streams":[]}`},
		{new(ConsumerNamesResponse), errorResponseJSON("consumer_names", `,"total":0,"offset":0,"limit":0,"consumers":[]`)},
		{new(MsgGetResponse), `{"type":"io.nats.jetstream.api.v1.stream_msg_get_response","message":{"subject":"g1.1","seq":4,
			"hdrs":"TkFUUy8xLjANCkg6IHYNCg0K","data":"bTM=","time":"2026-11-22T08:28:25.756651084Z"}}`},
		{new(PauseResponse), `{"type":"io.nats.jetstream.api.v1.consumer_pause_response","paused":false,"pause_until":"0001-01-01T00:00:00Z"}`},
		{new(SourceInfo), `{"name":"B1","lag":0,"seq":2,"active":66543155,"filter_subject":"b1.1"}`},
		{new(PriorityGroupState), `{"group":"A","pinned_ts":"0001-01-01T00:00:00Z"}`},
		{new(SequenceInfo), `{"consumer_seq":7,"stream_seq":5,"last_active":"2026-11-22T08:28:25.201205269Z"}`},
	} {
		if err := Decode([]byte(c.text), c.into, true); err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		expectSameJSON(t, marshal(t, c.into), c.text)
	}
}

// errorResponseJSON returns an error response of the type that middle names. fields is the JSON text of the other
// fields that nats-server includes even in an error response.
func errorResponseJSON(middle, fields string) string {
	return `{"type":"` + TypeOf(middle) + `","error":{"code":503,"err_code":10039,"description":"JetStream not enabled for account"}` + fields + `}`
}

// [J-6]
func TestPages(t *testing.T) {
	for _, c := range []struct {
		total, offset, from, to int
		want                    Paged
	}{
		{3, 0, 0, 3, Paged{3, 0, 1024}},
		{3, 2, 2, 3, Paged{3, 2, 1024}},
		{3, 99, 3, 3, Paged{3, 3, 1024}},
		{3, -5, 0, 3, Paged{3, 0, 1024}},
		{3000, 1024, 1024, 2048, Paged{3000, 1024, 1024}},
		{0, 0, 0, 0, Paged{0, 0, 1024}},
	} {
		var p Paged
		if from, to := p.Cut(c.total, c.offset, NamesPage); from != c.from || to != c.to || p != c.want {
			t.Errorf("%d from %d: %d to %d, %+v", c.total, c.offset, from, to, p)
		}
	}
}

// [J-15] [J-18]
func TestMsgGetSelectors(t *testing.T) {
	for body, want := range map[string][2]bool{ // selects, conflicts
		`{}`:                                    {false, false},
		`{"no_hdr":true,"batch":5}`:             {false, false},
		`{"seq":1}`:                             {true, false},
		`{"last_by_subj":"a"}`:                  {true, false},
		`{"next_by_subj":"a"}`:                  {true, false},
		`{"next_by_subj":"a","seq":1}`:          {true, false},
		`{"multi_last":["a"],"up_to_seq":1}`:    {true, false},
		`{"start_time":"2026-01-01T00:00:00Z"}`: {true, false},
		`{"next_by_subj":"a","start_time":"2026-01-01T00:00:00Z"}`:               {true, false},
		`{"seq":1,"last_by_subj":"a"}`:                                           {true, true},
		`{"seq":1,"start_time":"2026-01-01T00:00:00Z"}`:                          {true, true},
		`{"last_by_subj":"a","start_time":"2026-01-01T00:00:00Z"}`:               {true, true},
		`{"last_by_subj":"a","next_by_subj":"a"}`:                                {true, true},
		`{"last_by_subj":"a","batch":2}`:                                         {true, true},
		`{"last_by_subj":"a","multi_last":["a"]}`:                                {true, true},
		`{"next_by_subj":"a","multi_last":["a"]}`:                                {true, true},
		`{"multi_last":["a"],"up_to_seq":1,"up_to_time":"2026-01-01T00:00:00Z"}`: {true, true},
	} {
		var q MsgGetRequest
		if err := Decode([]byte(body), &q, true); err != nil {
			t.Errorf("%s: %v", body, err)
		}
		if got := [2]bool{q.Selects(), q.Conflicts()}; got != want {
			t.Errorf("%s: selects and conflicts %v, want %v", body, got, want)
		}
	}
}
