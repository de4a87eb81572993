package jetstream_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// countMessages returns the number of messages in a stream.
func countMessages(ctx context.Context, t *testing.T, js jetstream.JetStream, name string) uint64 {
	t.Helper()
	return must[*jetstream.StreamInfo](t)(must[jetstream.Stream](t)(js.Stream(ctx, name)).Info(ctx)).State.Msgs
}

// A job leaves its queue when the worker has done it and the archive has stored it. The server is stopped and killed
// in between: nothing is lost or duplicated, whether the archive mirrors or sources the queue. [J-27] [J-92] [J-93]
func TestQueueWithWorkerAndArchive(t *testing.T) {
	t.Parallel()
	conf := withStreams(t)
	srv := harness.Start(t, conf)
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"job.>"}, Retention: jetstream.WorkQueuePolicy}))
	must[jetstream.Consumer](t)(js.CreateConsumer(ctx, "JOBS", jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy}))
	from := &jetstream.StreamSource{Name: "JOBS"}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ARCHIVE", Sources: []*jetstream.StreamSource{from}}))
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: from}))
	sent := 0
	send := func() {
		for range 5 {
			must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("job.%d", sent), fmt.Append(nil, sent)))
			sent++
		}
	}
	arrived := func() {
		t.Helper()
		for _, name := range []string{"ARCHIVE", "MIRROR"} {
			awaitSourced(ctx, t, must[jetstream.Stream](t)(js.Stream(ctx, name)), "job", sent)
		}
	}
	send()
	arrived()
	if n := countMessages(ctx, t, js, "JOBS"); n != 5 {
		t.Errorf("the queue has %d jobs that nobody has done, want 5", n)
	}
	srv.Stop(t)
	srv = harness.Start(t, conf)
	ctx, js = open(t, srv)
	send()
	arrived()
	worker := must[jetstream.Consumer](t)(js.Consumer(ctx, "JOBS", "worker"))
	done := 0
	for done < sent {
		batch := must[jetstream.MessageBatch](t)(worker.Fetch(sent-done, jetstream.FetchMaxWait(timeout)))
		for m := range batch.Messages() {
			check(t, m.DoubleAck(ctx))
			done++
		}
		check(t, batch.Error())
	}
	harness.WaitUntil(t, "the queue is empty", func() bool { return countMessages(ctx, t, js, "JOBS") == 0 })
}

// An edge without its hub keeps the messages that the hub lacks, also across its own restarts. [J-27] [J-93] [J-122]
func TestEdgeKeepsWhatItsHubHasNot(t *testing.T) {
	t.Parallel()
	hubConf := fmt.Sprintf("server_name: hub\njetstream { store_dir: %q, domain: hub }\nleafnodes { listen: \"127.0.0.1:%d\" }",
		t.TempDir(), harness.FreePort(t))
	hub := harness.Start(t, hubConf)
	edgeConf := fmt.Sprintf("server_name: edge\njetstream { store_dir: %q, domain: edge }\nleafnodes { reconnect: "+
		"\"100ms\", remotes: [{url: \"nats-leaf://%s\"}] }", t.TempDir(), hub.LeafAddr())
	edge := harness.Start(t, edgeConf)
	ctx, far := open(t, edge)
	_, js := open(t, hub)
	for _, kind := range []jetstream.RetentionPolicy{jetstream.InterestPolicy, jetstream.WorkQueuePolicy} {
		name := strings.ToUpper(kind.String())
		must[jetstream.Stream](t)(far.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, Retention: kind}))
		must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "FROM_" + name, Sources: []*jetstream.StreamSource{
			{Name: name, External: &jetstream.ExternalStream{APIPrefix: "$JS.edge.API"}},
		}}))
		harness.WaitUntil(t, "the hub reads "+name, func() bool {
			return must[*jetstream.StreamInfo](t)(must[jetstream.Stream](t)(far.Stream(ctx, name)).Info(ctx)).State.Consumers == 1
		})
	}
	both := []string{strings.ToUpper(jetstream.InterestPolicy.String()), strings.ToUpper(jetstream.WorkQueuePolicy.String())}
	sent := 0
	send := func() {
		for range 20 {
			for _, name := range both {
				must[*jetstream.PubAck](t)(far.Publish(ctx, fmt.Sprintf("%s.%d", name, sent), fmt.Append(nil, sent)))
			}
			sent++
		}
	}
	send()
	harness.WaitUntil(t, "the edge has sent all", func() bool { return countMessages(ctx, t, far, both[0])+countMessages(ctx, t, far, both[1]) == 0 })
	hub.Stop(t)
	send()
	edge.Stop(t)
	edge = harness.Start(t, edgeConf)
	ctx, far = open(t, edge)
	send()
	for _, name := range both {
		if n := countMessages(ctx, t, far, name); n != 40 {
			t.Errorf("%s has %d messages for its hub, want 40", name, n)
		}
	}
	hub = harness.Start(t, hubConf)
	ctx, js = open(t, hub)
	for _, name := range both {
		awaitSourced(ctx, t, must[jetstream.Stream](t)(js.Stream(ctx, "FROM_"+name)), name, sent)
	}
}

// Messages for which a mirror or sourcing stream has no space wait in the origin, and show as lag: for each limit with
// discard new, for the message size, and for the account's storage. They arrive when there is space. [J-25] [J-93]
// [J-123]
func TestSourcingWaitsForSpace(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t)+"\naccounts { A { jetstream { max_file: 2000, max_mem: 1MB }, users: [{user: a, password: a}] } }\nno_auth_user: a")
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{
		Name: "QUEUE", Subjects: []string{"q.*"}, Retention: jetstream.InterestPolicy, Storage: jetstream.MemoryStorage,
	}))
	limited := map[string]jetstream.StreamConfig{
		"MESSAGES": {MaxMsgs: 2, Discard: jetstream.DiscardNew},
		"BYTES":    {MaxBytes: 700, Discard: jetstream.DiscardNew},
		"SUBJECTS": {MaxMsgsPerSubject: 2, Discard: jetstream.DiscardNew, DiscardNewPerSubject: true},
		"SIZE":     {MaxMsgSize: 100},
		"ACCOUNT":  {Storage: jetstream.FileStorage},
	}
	for name, cfg := range limited {
		cfg.Name, cfg.Sources = name, []*jetstream.StreamSource{{Name: "QUEUE"}}
		if name != "ACCOUNT" {
			cfg.Storage = jetstream.MemoryStorage
		}
		must[jetstream.Stream](t)(js.CreateStream(ctx, cfg))
	}
	info := func(name string) *jetstream.StreamInfo {
		return must[*jetstream.StreamInfo](t)(must[jetstream.Stream](t)(js.Stream(ctx, name)).Info(ctx))
	}
	harness.WaitUntil(t, "all listen", func() bool { return info("QUEUE").State.Consumers == len(limited) })
	const sent = 10
	for i := range sent {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "q.a", fmt.Append(nil, i, strings.Repeat("x", 200*min(i, 1)))))
	}
	for name := range limited {
		harness.WaitUntil(t, name+" has what it takes, and lags by the rest", func() bool {
			i := info(name)
			return i.State.Msgs > 0 && i.State.Msgs < sent && i.Sources[0].Lag == sent-i.State.Msgs
		})
	}
	if n := info("QUEUE").State.Msgs; n < sent-1 {
		t.Errorf("the origin has %d messages of %d that wait", n, sent)
	}
	for name, cfg := range limited {
		cfg.Name, cfg.Sources = name, []*jetstream.StreamSource{{Name: "QUEUE"}}
		cfg.MaxMsgSize, cfg.Storage = 0, info(name).Config.Storage
		must[jetstream.Stream](t)(js.UpdateStream(ctx, cfg))
		harness.WaitUntil(t, name+" has had all", func() bool {
			i := info(name)
			check(t, must[jetstream.Stream](t)(js.Stream(ctx, name)).Purge(ctx))
			return i.State.LastSeq == sent && i.Sources[0].Lag == 0
		})
	}
	harness.WaitUntil(t, "the origin lets go", func() bool { return info("QUEUE").State.Msgs == 0 })
}

// A key that is purged from a bucket, in whatever way, is also gone from its mirrors and sourcing streams, and from
// direct gets that a mirror serves. A stream that does not allow rollups keeps everything. [J-28] [J-94] [J-97]
func TestPurgeReachesMirrorsAndSources(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	bucket := jetstream.StreamConfig{MaxMsgsPerSubject: 5, AllowRollup: true, AllowDirect: true, AllowMsgTTL: true}
	create := func(name string, change func(c *jetstream.StreamConfig)) jetstream.Stream {
		cfg := bucket
		cfg.Name = name
		change(&cfg)
		return must[jetstream.Stream](t)(js.CreateStream(ctx, cfg))
	}
	from := &jetstream.StreamSource{Name: "B"}
	origin := create("B", func(c *jetstream.StreamConfig) { c.Subjects = []string{"b.>"} })
	downstream := []jetstream.Stream{
		create("M", func(c *jetstream.StreamConfig) { c.Mirror, c.MirrorDirect = from, true }),
		create("S", func(c *jetstream.StreamConfig) { c.Sources = []*jetstream.StreamSource{from} }),
	}
	all := create("ALL", func(c *jetstream.StreamConfig) {
		c.Sources = []*jetstream.StreamSource{from}
		c.AllowRollup = false
		c.AllowMsgTTL = false
	})
	count := func(s jetstream.Stream) uint64 { return must[*jetstream.StreamInfo](t)(s.Info(ctx)).State.Msgs }
	for _, subject := range []string{"b.password", "b.token"} {
		must[*jetstream.PubAck](t)(js.Publish(ctx, subject, nil))
	}
	harness.WaitUntil(t, "the archive has what will be purged", func() bool { return count(all) == 2 })
	purge := &nats.Msg{Subject: "b.password", Header: nats.Header{"KV-Operation": {"PURGE"}, "Nats-Rollup": {"sub"}, "Nats-TTL": {"1s"}}}
	must[*jetstream.PubAck](t)(js.PublishMsg(ctx, purge))
	for _, s := range append(downstream, origin) {
		harness.WaitUntil(t, "only the other key is left in "+s.CachedInfo().Config.Name, func() bool { return count(s) == 1 })
	}
	harness.WaitUntil(t, "the archive has all", func() bool { return count(all) == 3 })
	check(t, origin.Purge(ctx, jetstream.WithPurgeSubject("b.token")))
	for range 50 {
		m := must[*nats.Msg](t)(js.Conn().Request("$JS.API.DIRECT.GET.B.b.token", nil, timeout))
		if !strings.HasPrefix(m.Header.Get("Status"), "404") {
			t.Fatalf("what was purged is read from %s", m.Header.Get("Nats-Stream"))
		}
	}
}

// A sourcing consumer that a user has created coexists with a worker, retains what has not been sourced, and tolerates
// a reset. [J-106]
func TestUserCreatedSourcingConsumer(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	nc := js.Conn()
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "Q", Subjects: []string{"q.*"}, Retention: jetstream.WorkQueuePolicy}))
	must[jetstream.Consumer](t)(js.CreateConsumer(ctx, "Q", jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy}))
	response := harness.Request(t, nc, "$JS.API.CONSUMER.CREATE.Q.copy",
		`{"stream_name":"Q","config":{"durable_name":"copy","ack_policy":"flow_control","deliver_subject":"to.copy","sourcing":true}}`)
	if strings.Contains(string(response.Data), `"error"`) {
		t.Fatalf("%s", response.Data)
	}
	sent := 0
	send := func(n int) {
		for range n {
			must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("q.%d", sent), fmt.Append(nil, sent)))
			sent++
		}
	}
	send(50)
	sourced := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "C", Sources: []*jetstream.StreamSource{
		{Name: "Q", Consumer: &jetstream.StreamConsumerSource{Name: "copy", DeliverSubject: "to.copy"}},
	}}))
	for _, body := range []string{"", `{"seq":1}`, `{"seq":120}`} {
		send(20)
		harness.Request(t, nc, "$JS.API.CONSUMER.RESET.Q.copy", body)
		send(20)
	}
	awaitSourced(ctx, t, sourced, "q", sent)
	if n := countMessages(ctx, t, js, "Q"); n != uint64(sent) {
		t.Errorf("the queue has %d jobs, want %d", n, sent)
	}
}
