package tracing_test

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// A service's error is a failure, also behind a route. A watch shows no more of it than its code. [I-41]
func TestServiceErrorIsFailure(t *testing.T) {
	t.Parallel()
	servers := startResponseCluster(t, responseAccounts, "A", "B")
	app, service := watchClient(t, servers[0], "app", "shop"), watchClient(t, servers[1], "app", "svc")
	testutil.Must(service.Subscribe("orders.*", func(m *nats.Msg) {
		response := new(nats.Msg)
		if m.Subject != "orders.well" {
			response.Header = nats.Header{"Nats-Service-Error": {"db down"}, "Nats-Service-Error-Code": {string(m.Data)}}
		}
		_ = m.RespondMsg(response) // the requester notices an error
	}))
	awaitSubscription(t, app, service)
	w := startWatch(t, servers[0], "--failed", "--json")
	for subject, code := range map[string]string{"orders.well": "", "orders.number": "500", "orders.text": "secret"} {
		harness.Request(t, app, subject, code)
	}
	for subject, want := range map[string]string{"orders.number": "500", "orders.text": "unknown"} {
		if r := expectWatched(t, w, subject, "delivered svc", true); r.Response.ServiceError != want {
			t.Errorf("%s: the code is %q, want %q", subject, r.Response.ServiceError, want)
		}
	}
	if results := watchResults(t, w); len(results) != 2 {
		t.Errorf("%d results, want 2", len(results))
	}
	if status := runRequest(t, servers[0], "orders.error").Wait(t); status != 1 {
		t.Errorf("midge trace --request exits with %d", status)
	}
}

// [D-23]
func TestWatchForFailuresShowsWhatConsumersLose(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	app := watchClient(t, srv, "app", "shop")
	js := addWatchStream(t, app, &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>", "other"}, MaxMsgs: 1})
	sub := testutil.Must(js.PullSubscribe("", "packing", nats.BindStream("ORDERS"), nats.MaxDeliver(1)))
	w, text := startWatch(t, srv, "--failed", "--json"), startWatch(t, srv, "--failed")
	cases := []struct{ subject, answer, reason string }{
		{"orders.well", "+ACK", ""}, {"other", "-NAK", ""}, {"orders.nak", "-NAK", "max_deliveries"}, {"orders.term", "+TERM", "terminated"},
		{"orders.removed", "", "stream_limits"}, {"orders.waits", "", ""},
	}
	for _, c := range cases {
		testutil.Must(js.Publish(c.subject, nil, nats.MsgId(c.subject)))
		if c.answer != "" {
			harness.Request(t, app, testutil.Must(sub.Fetch(1))[0].Reply, c.answer)
		}
		if c.answer == "-NAK" {
			harness.WaitUntil(t, "it is given up", func() bool { return testutil.Must(sub.ConsumerInfo()).NumAckPending == 0 })
		}
	}
	for i, c := range cases {
		if c.reason == "" {
			continue
		}
		want := watch.Loss{Stream: "ORDERS", Seq: uint64(i + 1), Consumer: "packing", ID: c.subject}
		if r := awaitResult(t, w, c.subject, 0); !r.Failed || !slices.Equal(r.Drops, []string{c.reason}) || *r.Loss != want {
			t.Errorf("got %+v and %+v, want %+v", r, r.Loss, want)
		}
	}
	if results := watchResults(t, w); len(results) != 3 {
		t.Errorf("%d results, want 3", len(results))
	}
	text.AwaitOutput(t, "A → stream ORDERS → consumer packing  FAILED: max_deliveries; message 3; id orders.nak")
}

// Only the stream can tell a retry from another message with the same id. [D-23]
func TestRetryIsNoFailure(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	js := addWatchStream(t, watchClient(t, srv, "app", "shop"), &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	testutil.Must(js.Publish("orders.new", nil, nats.MsgId("o-1")))
	all, failed := startWatch(t, srv), startWatch(t, srv, "--failed", "--json")
	ofClient := startWatch(t, srv, "--failed", "--client", "shop", "--json")
	testutil.Must(js.Publish("orders.new", nil, nats.MsgId("o-1")))
	all.AwaitOutput(t, "A → stream ORDERS [msgid is duplicate]  no known loss: duplicate")
	if r := awaitResult(t, ofClient, "orders.new", 0); r.Failed {
		t.Errorf("the retry has failed: %+v", r)
	}
	testutil.Must(js.Publish("orders.other", nil, nats.MsgId("o-1")))
	want := watch.Loss{Stream: "ORDERS", ID: "o-1"}
	if r := awaitResult(t, failed, "orders.other", 0); !r.Failed || r.Loss == nil || *r.Loss != want {
		t.Errorf("got %+v and %+v, want %+v", r, r.Loss, want)
	}
	if results := watchResults(t, failed); len(results) != 1 {
		t.Errorf("%d results, want 1", len(results))
	}
}

// The trace of a staged message has ended when its batch is abandoned. [D-23]
func TestWatchForFailuresShowsAbandonedBatch(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	app := watchClient(t, srv, "app", "shop")
	harness.Request(t, app, "$JS.API.STREAM.CREATE.ORDERS", `{"name": "ORDERS", "subjects": ["orders.>"], "allow_atomic": true}`)
	w, plain := startWatch(t, srv, "--failed", "--json"), startWatch(t, srv)
	for _, seq := range []string{"1", "3"} {
		header := nats.Header{"Nats-Msg-Id": {seq}, "Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {seq}}
		harness.PublishMsg(t, app, &nats.Msg{Subject: "orders." + seq, Header: header})
	}
	want := watch.Loss{Stream: "ORDERS", ID: "1"}
	if r := awaitResult(t, w, "orders.1", 0); !r.Failed || !slices.Equal(r.Drops, []string{"batch_abandoned"}) || *r.Loss != want {
		t.Errorf("got %+v and %+v, want %+v", r, r.Loss, want)
	}
	plain.AwaitOutput(t, "stream ORDERS [staged]")
}

// A purge or a delete is no drop, but a failure if a consumer had yet to handle the message. [D-23]
func TestWatchForFailuresShowsPurges(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	app := watchClient(t, srv, "app", "shop")
	js := addWatchStream(t, app, &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	sub := testutil.Must(js.PullSubscribe("", "packing", nats.BindStream("ORDERS")))
	for _, subject := range []string{"orders.well", "orders.deleted", "orders.purged"} {
		testutil.Must(js.Publish(subject, nil))
	}
	harness.Request(t, app, testutil.Must(sub.Fetch(1))[0].Reply, "+ACK")
	const many = 2000 // too many for a record each
	w, text := startWatch(t, srv, "--failed", "--json"), startWatch(t, srv, "--failed")
	testutil.Check(t, js.DeleteMsg("ORDERS", 2))
	testutil.Check(t, js.PurgeStream("ORDERS"))
	for subject, want := range map[string]watch.Loss{
		"orders.deleted": {Stream: "ORDERS", Seq: 2, Consumer: "packing", RemovedBy: "delete"},
		"orders.purged":  {Stream: "ORDERS", Seq: 3, Consumer: "packing", RemovedBy: "purge"},
	} {
		if r := awaitResult(t, w, subject, 0); !r.Failed || *r.Loss != want {
			t.Errorf("got %+v and %+v, want %+v", r, r.Loss, want)
		}
	}
	if results := watchResults(t, w); len(results) != 2 {
		t.Errorf("%d results, want 2", len(results))
	}
	testutil.Must(js.Publish("orders.erased", nil, nats.MsgId("secret")))
	testutil.Check(t, js.SecureDeleteMsg("ORDERS", 4))
	if r := awaitResult(t, w, "orders.>", 0); *r.Loss != (watch.Loss{Stream: "ORDERS", Seq: 4, Consumer: "packing", RemovedBy: "delete"}) {
		t.Errorf("got %+v for the erased message", r.Loss)
	}
	for range many - 1 {
		testutil.Check(t, app.Publish("orders.many", nil))
	}
	testutil.Must(js.Publish("orders.many", nil))
	testutil.Check(t, js.PurgeStream("ORDERS"))
	text.AwaitOutput(t, "A → stream ORDERS → consumer packing  FAILED: removed by purge; message 2004; and 1999 before it")
}

// As for midge find, a message that a newer one replaces has failed only if it is a job. [D-23]
func TestWatchForFailuresShowsOnlyReplacedJobs(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	app := watchClient(t, srv, "app", "shop")
	js := addWatchStream(t, app, &nats.StreamConfig{Name: "STATE", Subjects: []string{"orders.state"}, MaxMsgsPerSubject: 1})
	addWatchStream(t, app, &nats.StreamConfig{Name: "JOBS", Subjects: []string{"orders.job.*"}, MaxMsgsPerSubject: 1, Retention: nats.WorkQueuePolicy})
	testutil.Must(js.PullSubscribe("orders.state", "c"))
	testutil.Must(js.PullSubscribe("orders.job.claimed", "c"))
	w := startWatch(t, srv, "--failed", "--json")
	for _, subject := range []string{"orders.state", "orders.job.claimed", "orders.job.unclaimed"} {
		testutil.Must(js.Publish(subject, nil))
		testutil.Must(js.Publish(subject, nil))
	}
	for subject, want := range map[string]watch.Loss{
		"orders.job.claimed":   {Stream: "JOBS", Seq: 1, Consumer: "c", RemovedBy: "max_msgs_per_subject"},
		"orders.job.unclaimed": {Stream: "JOBS", Seq: 3, RemovedBy: "max_msgs_per_subject"},
	} {
		if r := awaitResult(t, w, subject, 0); !r.Failed || *r.Loss != want {
			t.Errorf("got %+v and %+v, want %+v", r, r.Loss, want)
		}
	}
	if results := watchResults(t, w); len(results) != 2 {
		t.Errorf("%d results, want 2", len(results))
	}
}
