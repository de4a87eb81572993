package simulation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
	"github.com/midge-nats/midge/jetstream/api"
)

const singleServer = `jetstream: enabled, accounts { APP { jetstream: enabled, users: [{user: app, password: x}] } }`

// onOneAndThree runs a test in a bubble, with a single server and with a cluster. In the cluster, the clients' server
// is not the one that createLedStream makes the leader.
func onOneAndThree(t *testing.T, test func(t *testing.T, leader, clients *node)) {
	t.Run("one", func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			n := newSystem(t, singleServer).nodes[0]
			test(t, n, n)
		})
	})
	t.Run("three", func(t *testing.T) {
		inBubble(t, func(t *testing.T) {
			c := newCluster(t)
			test(t, c.nodes[0], c.nodes[1])
		})
	})
}

// createLedStream creates a stream that this server leads. On the servers of newCluster it has three replicas.
func (n *node) createLedStream(name string, config object) {
	config["name"] = name
	if n.config != "" {
		n.callAPI("STREAM.CREATE."+name, config)
	} else {
		n.createStream(name, config)
	}
}

// connectAs returns a further connection, which ends with the test.
func (n *node) connectAs(name string) *nats.Conn {
	nc := testutil.Must(nats.Connect("", nats.InProcessServer(n.server), nats.UserInfo("app", "x"), nats.NoReconnect(), nats.Name(name)))
	n.t.Cleanup(nc.Close)
	return nc
}

// explain sends the request of midge explain for a stream, or for STREAM.CONSUMER.
func (n *node) explain(name string, response any) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), requestTimeout)
	defer cancel()
	m, err := n.client.RequestWithContext(ctx, "$JS.API.STREAM.EXPLAIN."+name, nil)
	if err != nil || strings.Contains(string(m.Data), `"error":`) || json.Unmarshal(m.Data, response) != nil {
		n.t.Fatalf("explain %s: %v, %+v", name, err, m)
	}
}

// explainWithPermit is explain for a stream, as a user who may get its messages.
func (n *node) explainWithPermit(stream string, response any) {
	n.t.Helper()
	const nonce = "0123456789abcdef0123456789abcdef"
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(nonce+"\nSTREAM.EXPLAIN."+stream+"\n")))
	send := func(name, header, value string) []byte {
		return testutil.Must(n.client.RequestMsg(&nats.Msg{Subject: api.Prefix + name + stream, Header: nats.Header{header: {value}}}, requestTimeout)).Data
	}
	send("STREAM.MSG.GET.", "Midge-Permit-Digest", digest)
	if err := json.Unmarshal(send("STREAM.EXPLAIN.", "Midge-Permit-Nonce", nonce), response); err != nil {
		n.t.Fatal(err)
	}
}

// application is a publisher and a worker that use nats.go as programs do.
type application struct {
	name    string
	config  jetstream.ConsumerConfig
	backlog int
	every   time.Duration // a job is published
	work    func(w *consumerWorker)
	// What midge explain says after isBroken has been set.
	cause  api.Cause
	phrase string
}

type consumerWorker struct {
	jetstream.Consumer
	ctx      context.Context
	nc       *nats.Conn
	isBroken *atomic.Bool
}

// rest reports whether the test still runs after d.
func (w *consumerWorker) rest(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-w.ctx.Done():
		return false
	}
}

// fetchEach asks for one job at a time, until handle returns false.
func (w *consumerWorker) fetchEach(handle func(jetstream.Msg) bool) {
	for w.ctx.Err() == nil {
		if m, err := w.Next(); err == nil && !handle(m) {
			return
		}
	}
}

func (w *consumerWorker) fetchWaiting(limit int) (list []jetstream.Msg) {
	if batch, err := w.FetchNoWait(limit); err == nil {
		for m := range batch.Messages() {
			list = append(list, m)
		}
	}
	return list
}

func (w *consumerWorker) consume(handle jetstream.MessageHandler) {
	defer testutil.Must(w.Consume(handle)).Stop()
	<-w.ctx.Done()
}

func ackAll(list ...jetstream.Msg) {
	for _, m := range list {
		_ = m.Ack() // it fails only when the test has ended
	}
}

// failsOn reports whether m is an early delivery of one of the few jobs that need four.
func failsOn(m jetstream.Msg) bool {
	return strings.HasSuffix(string(m.Data()), "0") && testutil.Must(m.Metadata()).NumDelivered < 4
}

var applications = []application{
	{"films", jetstream.ConsumerConfig{AckWait: 5 * time.Minute}, 9, 5 * time.Minute, func(w *consumerWorker) {
		w.fetchEach(func(m jetstream.Msg) bool { return w.rest(290*time.Second) && !w.isBroken.Load() && m.Ack() == nil })
	}, api.CauseNoClient, "no pull request for"},

	{"backups", jetstream.ConsumerConfig{}, 3, 11 * time.Minute, func(w *consumerWorker) {
		w.fetchEach(func(m jetstream.Msg) bool {
			for i := 0; i < 30 && w.rest(20*time.Second) && !w.isBroken.Load(); i++ {
				_ = m.InProgress() // as in ackAll
			}
			return !w.isBroken.Load() && m.Ack() == nil
		})
		w.nc.Close()
	}, api.CauseNoClient, `Its last client "backups" (user app, on n`},

	{"ledger", jetstream.ConsumerConfig{MaxAckPending: 1}, 20, 30 * time.Second, func(w *consumerWorker) {
		w.consume(func(m jetstream.Msg) {
			if w.rest(25*time.Second) && !w.isBroken.Load() {
				ackAll(m)
			}
		})
	}, api.CauseMaxAckPending, "1 of 1 messages"},

	{"reports", jetstream.ConsumerConfig{AckWait: 2 * time.Minute}, 0, 10 * time.Second, func(w *consumerWorker) {
		for limit := 100; w.rest(20 * time.Second); {
			if w.isBroken.Load() {
				limit = 3
			}
			batch := w.fetchWaiting(limit)
			w.rest(90 * time.Second)
			ackAll(batch...)
		}
	}, api.CauseFallingBehind, "messages/s"},

	{"poller", jetstream.ConsumerConfig{}, 5, 20 * time.Second, func(w *consumerWorker) {
		for w.rest(15*time.Second) && !w.isBroken.Load() {
			ackAll(w.fetchWaiting(10)...)
		}
	}, api.CauseNoClient, "no pull request for"},

	{"mails", jetstream.ConsumerConfig{}, 0, 40 * time.Second, func(w *consumerWorker) {
		w.consume(func(m jetstream.Msg) {
			if w.isBroken.Load() {
				_ = m.Nak() // as in ackAll
				w.rest(time.Minute)
			} else if failsOn(m) {
				_ = m.NakWithDelay(3 * time.Minute) // as in ackAll
			} else {
				ackAll(m)
			}
		})
	}, api.CauseRedelivering, "again and again"},

	{
		"webhooks", jetstream.ConsumerConfig{MaxDeliver: 5, BackOff: []time.Duration{5 * time.Second, time.Minute, 4 * time.Minute}},
		0, 40 * time.Second, func(w *consumerWorker) {
			w.consume(func(m jetstream.Msg) {
				if w.isBroken.Load() {
					_ = m.Nak() // as in ackAll
				} else if !failsOn(m) {
					ackAll(m)
				}
			})
		}, api.CauseRedelivering, "backoff applies only to timeouts",
	},

	{"refunded", jetstream.ConsumerConfig{}, 0, 0, func(w *consumerWorker) {
		for w.rest(time.Minute) && !w.isBroken.Load() {
		}
		_ = w.nc.Publish("jobs.refnuded", nil) // as in ackAll
	}, api.CauseFilterMatchesNothing, "none matches"},
}

// useBriefly reads a few messages with an ordered consumer, and fails to take a lock that it holds.
func useBriefly(ctx context.Context, t *testing.T, js jetstream.JetStream) {
	reader := testutil.Must(js.OrderedConsumer(ctx, "JOBS", jetstream.OrderedConsumerConfig{}))
	if _, err := reader.Next(); err != nil {
		t.Error(err)
	}
	locks := testutil.Must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "LOCKS", TTL: time.Minute}))
	testutil.Must(locks.Create(ctx, "leader", nil))
	if _, err := locks.Create(ctx, "leader", nil); err == nil {
		t.Error("the lock was taken twice")
	}
}

func expectAllWell(t *testing.T, asked *node, since time.Time) {
	t.Helper()
	for _, stream := range []string{"JOBS", "KV_LOCKS"} {
		var page api.StreamExplainResponse
		asked.explain(stream, &page)
		if api.HasProblem(page.Notes) {
			t.Fatalf("after %v: %+v", time.Since(since), page.Notes)
		}
		if stream == "KV_LOCKS" && (len(page.Notes) != 1 || page.Notes[0].Remedy != "") {
			t.Fatalf("after %v, want one note about the taken lock, without a remedy: %+v", time.Since(since), page.Notes)
		}
		for _, c := range page.Consumers {
			if !c.IsWell() {
				t.Fatalf("after %v: %+v", time.Since(since), c)
			}
		}
	}
}

// Applications that work are healthy at every moment, and the cause is named once they are broken. [I-16]
func TestConsumersAreStuckOnlyWithoutProgress(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		leader.createLedStream("JOBS", object{"subjects": []string{"jobs.*"}})
		var isBroken atomic.Bool
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		defer running.Wait()
		defer stop()
		for _, a := range applications {
			a.config.Durable, a.config.FilterSubject = a.name, "jobs."+a.name
			w := &consumerWorker{ctx: ctx, nc: clients.connectAs(a.name), isBroken: &isBroken}
			w.Consumer = testutil.Must(testutil.Must(jetstream.New(w.nc)).CreateConsumer(ctx, "JOBS", a.config))
			leader.publish("jobs."+a.name, a.backlog, 0)
			running.Go(func() { a.work(w) })
			running.Go(func() {
				for i := 0; a.every > 0 && w.rest(a.every); i++ {
					_ = leader.client.Publish("jobs."+a.name, fmt.Append(nil, i)) // as in ackAll
				}
			})
		}
		page := clients.newLivePage()
		js, began := testutil.Must(jetstream.New(clients.connectAs("tool"))), time.Now()
		for i := 0; time.Since(began) < time.Hour; i++ {
			if i%100 == 0 {
				useBriefly(ctx, t, js)
			}
			expectAllWell(t, clients, began)
			if i%7 == 0 { // the page looks back for a minute
				if v, findings := page.open(), page.listFindings(); len(findings) > 0 || len(v.Streams) != 2 {
					t.Fatalf("after %v, the page has %d streams, and needs attention for %+v", time.Since(began), len(v.Streams), findings)
				}
				// /metrics has its causes from here.
				if causes := testutil.Must(leader.server.MonitorSnapshot()).Jsz.Causes; len(causes.Stuck) > 0 || len(causes.Accounts) == 0 {
					t.Fatalf("after %v: %+v", time.Since(began), causes)
				}
			}
			time.Sleep(7 * time.Second)
		}

		isBroken.Store(true)
		time.Sleep(15 * time.Minute)
		for _, a := range applications {
			var x api.ConsumerExplanation
			clients.explain("JOBS."+a.name, &x)
			if x.Cause != a.cause || !strings.Contains(x.Text, a.phrase) {
				t.Errorf("want %s with %q, got %+v", a.cause, a.phrase, x.ConsumerSummary)
			}
		}
		time.Sleep(25 * time.Minute) // by now, three of the longest jobs would have been done
		findings := fmt.Sprint(page.listFindings())
		for _, a := range applications {
			if !strings.Contains(findings, "JOBS > "+a.name) {
				t.Errorf("%s is not among the findings %s", a.name, findings)
			}
		}
	})
}

// The leader alone would call this consumer healthy for five minutes. [I-57]
func TestViewOfAConsumerAgreesWithItsFinding(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{}, withDefaultAge(object{}))
		s.jobsPerSecond = 2
		s.run(2 * time.Minute)
		s.request = ""
		s.run(time.Minute)
		page := clients.newLivePage()
		page.open()
		var d livepage.ConsumerDetail
		page.get("/ui/consumer", "of=APP/S/c", &d)
		if !strings.HasPrefix(d.Verdict, "S > c needs attention") || len(d.Notes) != 1 || !strings.HasPrefix(d.Notes[0].Text, "S > c has stopped") {
			t.Errorf("the view is %+v, and the findings are %+v", d, page.listFindings())
		}
	})
}

// [I-15]
func TestNotesAboutClients(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{}, object{"ack_wait": 10 * time.Second})
		var held []*nats.Msg
		s.publish(3)
		s.answer = func(m *nats.Msg) { held = append(held, m) }
		s.run(time.Second)
		s.pull(`{"batch":1}`)
		time.Sleep(time.Second)
		if x := s.expect(api.CauseHealthy, "waits for its clients"); len(x.Notes) > 0 {
			t.Errorf("with a single client: %+v", x.Notes)
		}
		idle := clients.connectAs("idle")
		testutil.Must(idle.SubscribeSync("idle"))
		_ = idle.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.c", "idle", nil) // the note shows whether it has arrived
		time.Sleep(time.Second)
		s.expectNote(api.NoteHeld, `"worker" (user app, on `+clients.name+") holds all 3 unacknowledged messages, while a pull request")

		for range 20 {
			for _, m := range held {
				s.reply(m, "+WPI")
			}
			time.Sleep(5 * time.Second)
		}
		s.expect(api.CauseHealthy)
		s.expectNote(api.NoteInProgress, "has had message 1 for 1m4")
	})
}

// A scheduler puts off most of its jobs, so that ever more are unacknowledged, although each is answered at once.
// [I-16]
func TestDelayedRetriesAreNoBacklog(t *testing.T) {
	for answer, config := range map[string]object{"-NAK 10m": {}, "": {"backoff": steps(time.Second, 10*time.Minute)}} {
		inBubble(t, func(t *testing.T) {
			n := newSystem(t, singleServer).nodes[0]
			s := newScene(n, n, object{}, config)
			s.jobsPerSecond = 2
			s.answer = func(m *nats.Msg) {
				if testutil.Must(m.Metadata()).Sequence.Stream%3 == 0 {
					s.ack(m)
				} else if answer != "" {
					s.reply(m, answer)
				}
			}
			for range 20 {
				s.run(10 * time.Second)
				s.expect(api.CauseHealthy)
			}
		})
	}
}

// Reused ids are a problem while they lose one message after the other. Retries never are. [I-15]
func TestReusedIDsAreAProblemWhileTheyLoseMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, object{}, object{})
		expectAfterSending := func(isProblem bool, payloads ...string) {
			t.Helper()
			for _, payload := range payloads {
				testutil.Must(s.nc.RequestMsg(&nats.Msg{Subject: s.subject, Header: nats.Header{"Nats-Msg-Id": {"id"}}, Data: []byte(payload)}, requestTimeout))
				s.run(time.Second)
			}
			if note := s.expectNote(api.NoteDuplicates); note.Problem {
				t.Errorf("without a permit, the comparison shows: %+v", note)
			}
			var page api.StreamExplainResponse
			n.explainWithPermit("S", &page)
			if api.HasProblem(page.Notes) != isProblem {
				t.Errorf("after %q: %+v", payloads, page.Notes)
			}
		}
		expectAfterSending(false, "a", "a", "a", "a", "b")
		expectAfterSending(true, "c", "d")
		s.run(time.Minute)
		expectAfterSending(false, "a")
	})
}

// A stall makes all acknowledgements late that are under way. That is a cause only while it repeats messages, or if it
// recurs. [I-16]
func TestOneStallIsNoLateness(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, nil, object{"ack_wait": 5 * time.Second})
		stall := func(meanwhile func(time.Duration)) {
			var jobs []*nats.Msg
			s.answer = func(m *nats.Msg) { jobs = append(jobs, m) }
			s.publish(10)
			s.run(time.Second)
			meanwhile(7 * time.Second)
			for _, m := range jobs {
				s.ack(m)
			}
			s.answer = s.ack
			time.Sleep(time.Second)
		}
		stall(time.Sleep)
		s.expect(api.CauseHealthy)
		s.expectNote(api.NoteTimedOut, "not acknowledged in time")
		stall(time.Sleep)
		s.expect(api.CauseHealthy)
		stall(time.Sleep)
		s.expect(api.CauseAckLate, "30 were late")

		time.Sleep(time.Minute)
		stall(s.run) // the worker goes on pulling, and gets the jobs again
		s.expect(api.CauseAckLate, "10 were late")
		s.publish(1)
		s.run(time.Second)
		s.expect(api.CauseHealthy)
	})
}

// A report of progress, a NAK and a redelivery all move the stored time of a delivery, but not that of the first.
// [I-15] [I-91]
func TestFirstDeliveryOutlastsTheLeader(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{}, object{"ack_wait": 30 * time.Second})
		s.publish(3)
		jobs := s.hold()
		first := *s.ask().Pending[0].FirstDelivered
		s.reply(jobs[1], "-NAK 1h")
		s.reply(jobs[2], "-NAK")
		s.hold()
		work := func() {
			for range 4 {
				time.Sleep(5 * time.Second)
				s.reply(jobs[0], "+WPI")
			}
			time.Sleep(time.Second)
		}
		work()
		s.replaceLeader()
		work()
		pending := s.ask().Pending
		if len(pending) != len(jobs) {
			t.Fatalf("pending: %+v", pending)
		}
		for _, m := range pending {
			if m.FirstDelivered == nil || !m.FirstDelivered.Equal(first) {
				t.Errorf("message %d was first delivered at %v, want %v", m.Seq, m.FirstDelivered, first)
			}
		}
		s.expectNote(api.NoteInProgress, `"worker"`, "has had message 1 for 4")
	})
}

// A crash leaves only the stored time, which is that of the last report of progress. [I-91]
func TestFirstDeliveryIsUnknownAfterACrash(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, object{}, object{})
		s.publish(1)
		job := s.hold()[0]
		s.reply(job, "+WPI")
		time.Sleep(time.Second)
		s.kill()
		s.start()
		if first := s.ask().Pending[0].FirstDelivered; first != nil {
			t.Errorf("it was first delivered at %v", first)
		}
	})
}
