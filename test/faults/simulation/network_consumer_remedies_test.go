package simulation

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// scene is a stream S on the subjects s.>, its consumer c, and a worker that acts once a second.
type scene struct {
	*node  // of the worker
	stream object
	config object

	subject        string // of the jobs
	jobBytes       int
	jobsPerSecond  int
	nc             *nats.Conn
	subscription   *nats.Subscription
	inbox          chan *nats.Msg
	request        string // that a pull consumer's worker sends; "" if it sends none
	readsPerSecond int
	answer         func(*nats.Msg)
	numAcked       int
}

// stuckAfter returns the metadata that sets how long a message may wait. A scene has a minute, to keep its tests short.
func stuckAfter(age string) object { return object{api.StuckAfterKey: age} }

func newScene(leader, clients *node, stream, config object) *scene {
	s := &scene{
		node: clients, stream: object{"subjects": []string{"s.>"}}, config: object{"durable_name": "c", "ack_policy": "explicit", "metadata": stuckAfter("1m")},
		subject: "s.new", jobBytes: 1, request: `{"batch":50,"no_wait":true}`, readsPerSecond: 1000,
		nc: clients.connectAs("worker"), inbox: make(chan *nats.Msg, 10_000),
	}
	s.answer = s.ack
	maps.Copy(s.stream, stream)
	leader.createLedStream("S", s.stream)
	s.update(config)
	if to, isPush := config["deliver_subject"].(string); isPush {
		s.request = ""
		s.subscribe(to, "")
	}
	return s
}

func (s *scene) update(change object) {
	s.t.Helper()
	maps.Copy(s.config, change)
	s.callAPI("CONSUMER.CREATE.S."+s.config["durable_name"].(string), object{"stream_name": "S", "config": s.config})
}

func (s *scene) createAgain(change object) {
	s.callAPI("CONSUMER.DELETE.S.c", nil)
	s.update(change)
}

func (s *scene) publish(n int) { s.node.publish(s.subject, n, s.jobBytes) }

func (s *scene) subscribe(subject, queue string) {
	if s.subscription != nil {
		_ = s.subscription.Unsubscribe() // its connection may be closed
	}
	s.subscription = testutil.Must(s.nc.ChanQueueSubscribe(subject, queue, s.inbox))
}

func (s *scene) pull(request string) {
	if inbox := fmt.Sprintf("inbox.%p", s.nc); s.subscription == nil || s.subscription.Subject != inbox {
		s.subscribe(inbox, "")
	}
	if err := s.nc.PublishRequest(fmt.Sprint("$JS.API.CONSUMER.MSG.NEXT.S.", s.config["durable_name"]), s.subscription.Subject, []byte(request)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) reply(m *nats.Msg, body string) {
	_ = s.nc.Publish(m.Reply, []byte(body)) // a late one may find the connection closed
}

func (s *scene) ack(m *nats.Msg) {
	s.numAcked++
	s.reply(m, "+ACK")
}

func (s *scene) alwaysReply(body string) { s.answer = func(m *nats.Msg) { s.reply(m, body) } }

// hold lets the worker take jobs for a second without answering, and returns them.
func (s *scene) hold() (jobs []*nats.Msg) {
	s.answer = func(m *nats.Msg) { jobs = append(jobs, m) }
	s.run(time.Second)
	s.answer = s.ack
	return jobs
}

// run lets the publisher and the worker act for a while.
func (s *scene) run(d time.Duration) {
	for range d / time.Second {
		s.publish(s.jobsPerSecond)
		if s.request != "" {
			s.pull(s.request)
		}
		time.Sleep(time.Second / 2)
		for range min(len(s.inbox), s.readsPerSecond) {
			if m := <-s.inbox; len(m.Data) > 0 {
				s.answer(m)
			} else if m.Reply != "" { // flow control
				s.reply(m, "")
			}
		}
		time.Sleep(time.Second / 2)
	}
}

func (s *scene) ask() (x api.ConsumerExplanation) {
	s.t.Helper()
	s.explain(fmt.Sprint("S.", s.config["durable_name"]), &x)
	return x
}

// expect checks the cause, and that each phrase is in its text or remedy.
func (s *scene) expect(cause api.Cause, phrases ...string) api.ConsumerExplanation {
	s.t.Helper()
	x := s.ask()
	if x.Cause != cause || !hasAll(x.Text+x.Remedy, phrases) {
		s.t.Fatalf("want %s with %q, got %+v", cause, phrases, x.ConsumerSummary)
	}
	return x
}

func (s *scene) expectNote(kind api.NoteKind, phrases ...string) api.Note {
	s.t.Helper()
	x := s.ask()
	i := slices.IndexFunc(x.Notes, func(n api.Note) bool { return n.Kind == kind && hasAll(n.Text+n.Remedy, phrases) })
	if i < 0 {
		s.t.Fatalf("want the note %s with %q, got %+v", kind, phrases, x.ConsumerSummary)
	}
	return x.Notes[i]
}

func hasAll(text string, phrases []string) bool {
	return !slices.ContainsFunc(phrases, func(p string) bool { return !strings.Contains(text, p) })
}

// expectAfter lets the scene run until a message may have waited too long, and then checks the cause.
func (s *scene) expectAfter(cause api.Cause, phrases ...string) {
	s.t.Helper()
	s.run(90 * time.Second)
	s.expect(cause, phrases...)
}

// expectFlow checks that the consumer handles a further job, catches up and is well.
func (s *scene) expectFlow() {
	s.t.Helper()
	before := s.numAcked
	s.run(2 * time.Second) // a full stream needs room first
	s.publish(1)
	for range 200 {
		s.run(time.Second)
		if x := s.ask(); x.IsWell() && x.NumPending == 0 && x.NumAckPending == 0 && s.numAcked > before {
			return
		}
	}
	s.t.Fatalf("the remedy has not helped: %+v", s.ask().ConsumerSummary)
}

// resetAsAdvised sends the request of the command in a remedy.
func (s *scene) resetAsAdvised(n api.Note) {
	s.t.Helper()
	command := regexp.MustCompile(`nats consumer reset S c --sequence (\d+)$`).FindStringSubmatch(n.Remedy)
	if command == nil || !n.Problem {
		s.t.Fatalf("want a problem with a command: %+v", n)
	}
	testutil.Must(s.node.request("$JS.API.CONSUMER.RESET.S.c", []byte(`{"seq":`+command[1]+"}"), requestTimeout))
}

// retryFailed does what midge retry --all does, and checks that the worker then handles n messages.
func (s *scene) retryFailed(n int) {
	s.t.Helper()
	before := s.numAcked
	testutil.Must(s.node.request("$JS.API.CONSUMER.RETRY.S.c", []byte(`{"all":true}`), requestTimeout))
	s.run(3 * time.Second)
	if got := s.numAcked - before; got != n {
		s.t.Errorf("after the retry, %d of %d messages are handled", got, n)
	}
}

// refusing returns the steps for a pull request that the consumer refuses until it is updated.
func refusing(request, remedy string, change object) func(*scene) {
	return func(s *scene) {
		s.request = request
		s.run(time.Second)
		s.expect(api.CausePullRefused, remedy)
		s.update(change)
	}
}

// ackingLate returns the steps for jobs of 20 s.
func ackingLate(remedy string, change object) func(*scene) {
	return func(s *scene) {
		var jobs []*nats.Msg
		s.answer = func(m *nats.Msg) { jobs = append(jobs, m) }
		s.run(20 * time.Second)
		for _, m := range jobs {
			s.ack(m)
		}
		time.Sleep(time.Second)
		s.expect(api.CauseAckLate, remedy)
		s.update(change)
		s.answer = func(m *nats.Msg) {
			time.Sleep(20 * time.Second)
			s.ack(m)
		}
		s.publish(1)
		s.run(time.Second)
		s.expect(api.CauseHealthy)
		s.answer = s.ack
	}
}

// ackingLateInTurn has the steps for a worker whose later jobs take less time than its first.
func ackingLateInTurn(s *scene) {
	var jobs []*nats.Msg
	s.answer = func(m *nats.Msg) { jobs = append(jobs, m) }
	s.run(10 * time.Second)
	later := len(jobs)
	s.publish(1)
	s.run(20 * time.Second)
	s.ack(jobs[0])
	s.ack(jobs[later])
	time.Sleep(time.Second)
	s.expect(api.CauseAckLate, "Raise ack_wait above 30s, fetch fewer messages at a time, or report progress")
	s.update(object{"ack_wait": 35 * time.Second})
	s.answer = s.ack
	for _, m := range jobs {
		s.ack(m)
	}
}

// hanging returns the steps for a worker that loses its jobs once.
func hanging(remedy string, change object) func(*scene) {
	return func(s *scene) {
		s.answer = func(*nats.Msg) {}
		s.expectAfter(api.CauseHealthy)
		s.expectNote(api.NoteHeld, "Check whether that client hangs", remedy)
		s.answer = s.ack
		s.update(change)
	}
}

func steps(times ...time.Duration) []time.Duration { return times }

// Each case begins with three jobs, brings about a cause, and applies its remedy.
var remedyCases = map[string]struct {
	stream, consumer object
	steps            func(s *scene)
}{
	"paused": {nil, object{"pause_until": "2100-01-01T00:00:00Z"}, func(s *scene) {
		s.expectAfter(api.CausePaused, "nats consumer resume S c")
		s.callAPI("CONSUMER.PAUSE.S.c", nil)
	}},
	"max_batch": {nil, object{"max_batch": 2}, refusing(`{"batch":5,"no_wait":true}`, "raise the consumer's max_batch", object{"max_batch": 5})},
	"max_expires": {
		nil, object{"max_expires": time.Second}, refusing(`{"expires":2000000000}`, "raise the consumer's max_expires", object{"max_expires": time.Minute}),
	},
	"max_bytes": {nil, object{"max_bytes": 10}, refusing(`{"max_bytes":999,"no_wait":true}`, "raise the consumer's max_bytes", object{"max_bytes": 999})},
	"max_waiting": {nil, object{"max_waiting": 1}, func(s *scene) {
		s.request = "1"
		s.run(6 * time.Second)
		s.expect(api.CausePullRefused, "create the consumer again with a higher max_waiting")
		s.createAgain(object{"max_waiting": 512})
	}},
	"large message": {nil, nil, func(s *scene) {
		s.request = `{"max_bytes":5}`
		s.run(time.Second)
		s.expect(api.CausePullRefused, "Pull without max_bytes")
		s.request = "1"
	}},
	"priority group": {nil, object{"priority_groups": []string{"a"}, "priority_policy": "overflow"}, func(s *scene) {
		s.run(time.Second)
		s.expect(api.CausePullRefused, "one of the consumer's priority_groups")
		s.request = `{"group":"a","min_pending":9,"expires":5000000000}`
		s.expectAfter(api.CausePullRefused, "or lower min_pending")
		s.request = `{"group":"a","min_pending":1,"expires":5000000000}`
	}},
	"no worker": {nil, nil, func(s *scene) {
		time.Sleep(time.Minute - time.Second)
		s.expect(api.CauseHealthy, "It is stuck once a message has waited 1m ")
		time.Sleep(2 * time.Second)
		s.expect(api.CauseNoClient, "Start the client. If it runs, check that it pulls", "see the server's log",
			"For a job that runs less often, set "+api.StuckAfterKey)
	}},
	"handler hangs": {nil, nil, func(s *scene) {
		s.answer = func(*nats.Msg) {}
		s.run(time.Second)
		time.Sleep(2 * time.Minute)
		s.expect(api.CauseNoClient, `Its last client "worker"`, "has not answered the messages", "Look for a handler that hangs")
		s.startWorker(s.node, "app", nil)
		s.expect(api.CauseNoClient, "closed its connection", "If that one stays silent")
		s.answer = s.ack
	}},
	"queue group": {nil, object{"deliver_subject": "to", "deliver_group": "a"}, func(s *scene) {
		s.subscribe("to", "b")
		s.run(time.Second)
		s.expect(api.CauseNoClient, "make their queue group and the consumer's deliver_group the same")
		s.update(object{"deliver_group": "b"})
	}},
	"late":         {nil, object{"ack_wait": 15 * time.Second}, ackingLate("Raise ack_wait above 20s", object{"ack_wait": 25 * time.Second})},
	"late in turn": {nil, object{"ack_wait": 15 * time.Second}, ackingLateInTurn},
	"late with backoff": {
		nil, object{"ack_wait": time.Hour, "backoff": steps(15 * time.Second)},
		ackingLate("Raise the times in backoff", object{"backoff": steps(25 * time.Second)}),
	},
	"held":              {nil, object{"ack_wait": time.Hour}, hanging("Lower ack_wait", object{"ack_wait": time.Second})},
	"held with backoff": {nil, object{"backoff": steps(time.Hour)}, hanging("Lower the times in backoff", object{"backoff": steps(time.Second)})},
	"held by an unknown client": {nil, object{"ack_wait": time.Hour}, func(s *scene) {
		s.hold()
		s.restart()
		s.run(90 * time.Second)
		s.expectNote(api.NoteHeld, "Check whether a client hangs. Lower ack_wait")
		s.update(object{"ack_wait": time.Second})
	}},
	"held by a client that has left": {nil, object{"ack_wait": time.Hour}, func(s *scene) {
		for _, m := range s.hold() {
			s.reply(m, "-NAK")
		}
		synctest.Wait()
		s.startWorker(s.node, "app", nil)
		s.expectFlow()
		s.publish(1)
		s.hold()
		s.startWorker(s.node, "app", nil)
		s.expectNote(api.NoteHeld, "Let clients NAK what they hold before they stop", "Lower ack_wait")
		s.update(object{"ack_wait": time.Second})
	}},
	"hoarded": {nil, nil, func(s *scene) {
		jobs, idle := s.hold(), s.connectAs("idle")
		got := testutil.Must(idle.SubscribeSync("idle"))
		askIdly := func() {
			testutil.Check(s.t, idle.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.c", "idle", []byte(`{"expires":2000000000}`)))
			time.Sleep(time.Second)
		}
		askIdly()
		s.expectNote(api.NoteHeld, "To share the work, let each client fetch fewer")
		for _, m := range jobs {
			s.ack(m)
		}
		testutil.Must(got.NextMsg(time.Minute)) // the request expires
		s.request = "1"
		s.publish(3)
		s.hold()
		askIdly()
		testutil.Check(s.t, testutil.Must(got.NextMsg(time.Minute)).Ack())
	}},
	"only in progress": {nil, nil, func(s *scene) {
		var jobs []*nats.Msg
		s.answer = func(m *nats.Msg) { jobs = append(jobs, m) }
		for range 10 {
			s.run(10 * time.Second)
			for _, m := range jobs {
				s.reply(m, "+WPI")
			}
		}
		s.expectNote(api.NoteInProgress, "restart that client")
		s.startWorker(s.node, "app", nil)
		s.answer = s.ack
	}},
	"full window": {object{"consumer_limits": object{"max_ack_pending": 2}}, object{"ack_wait": 80 * time.Second}, func(s *scene) {
		// The worker commits three jobs together.
		jobs := make(map[uint64]*nats.Msg)
		s.answer = func(m *nats.Msg) {
			jobs[testutil.Must(m.Metadata()).Sequence.Stream] = m
			if len(jobs) >= 3 {
				s.ack(m)
			}
		}
		s.expectAfter(api.CauseMaxAckPending, "2 of 2", "raise max_ack_pending if it needs to hold more",
			"Before that, raise max_ack_pending in the stream's consumer_limits")
		s.stream["consumer_limits"] = object{"max_ack_pending": 9}
		s.callAPI("STREAM.UPDATE.S", s.stream)
		s.update(object{"max_ack_pending": 9})
	}},
	"flow control": {
		object{"storage": "memory"}, object{"deliver_subject": "to", "ack_policy": "none", "flow_control": true, "idle_heartbeat": time.Hour}, func(s *scene) {
			s.readsPerSecond, s.jobBytes = 0, 256<<10
			s.publish(12)
			s.expectAfter(api.CauseFlowControl, "Make the client read on")
			s.readsPerSecond = 100
		},
	},
	"terminate": {nil, nil, func(s *scene) {
		s.alwaysReply("-NAK")
		s.run(3 * time.Second)
		s.expect(api.CauseRedelivering, "publish what it cannot handle to another stream, and then terminate that message (+TERM)")
		s.createLedStream("FAILED", object{"subjects": []string{"failed"}})
		s.answer = func(m *nats.Msg) {
			testutil.Must(s.nc.Request("failed", m.Data, requestTimeout))
			s.reply(m, "+TERM")
		}
		s.run(time.Second)
		s.answer = s.ack
	}},
	"max_waiting, interest": {object{"retention": "interest"}, object{"max_waiting": 1}, func(s *scene) {
		s.request = "1"
		s.run(6 * time.Second)
		s.expect(api.CausePullRefused, "after the old one's ack floor", "and only then delete the old one")
		s.publish(3)
		s.update(object{"durable_name": "d", "max_waiting": 512, "deliver_policy": "by_start_sequence", "opt_start_seq": 4})
		s.callAPI("CONSUMER.DELETE.S.c", nil)
		if x := s.ask(); x.NumPending != 3 {
			s.t.Errorf("of 3 unacknowledged jobs, %d are left", x.NumPending)
		}
	}},
	"plain NAK": {nil, object{"max_deliver": 3, "backoff": steps(20*time.Second, 20*time.Second)}, func(s *scene) {
		s.alwaysReply("-NAK")
		s.run(4 * time.Second)
		s.expect(api.CauseRedelivering, "NAK with a delay", "Find out why it fails on")
		s.expectNote(api.NoteGivenUp, "3 messages", "backoff applies only to timeouts")
		s.alwaysReply("-NAK 20s")
		s.publish(1)
		s.run(10 * time.Second)
		s.answer = s.ack
		if s.ask().NumAckPending != 1 {
			s.t.Error("a NAK with a delay has used up the deliveries")
		}
	}},
	"misspelled filter": {nil, object{"filter_subject": "s.nwe"}, func(s *scene) {
		s.expect(api.CauseFilterMatchesNothing, "Correct the consumer's filter, or the subject that the publishers use")
		s.update(object{"filter_subject": "s.new"})
	}},
	"changed subject": {nil, object{"filter_subject": "s.new"}, func(s *scene) {
		s.run(time.Second)
		s.callAPI("STREAM.PURGE.S", nil)
		s.node.publish("s.NEW", 1, 1)
		s.expect(api.CauseFilterMatchesNothing, "Check whether its filter or the publishers' subject has changed")
	}},
	"transformed subject": {object{"subject_transform": object{"src": ">", "dest": "eu.>"}}, object{"filter_subject": "s.new"}, func(s *scene) {
		s.expect(api.CauseFilterMatchesNothing)
		var page api.StreamExplainResponse
		s.explainWithPermit("S", &page)
		if !strings.Contains(fmt.Sprint(page.Consumers[0].Notes), "Filter by the transformed subject") {
			s.t.Errorf("got %+v", page.Consumers[0])
		}
		s.update(object{"filter_subject": "eu.s.later"})
		s.expect(api.CauseHealthy)
		s.update(object{"filter_subject": "eu.s.new"})
	}},
	"later start": {nil, object{"deliver_policy": "by_start_sequence", "opt_start_seq": 500}, func(s *scene) {
		s.expect(api.CauseNotStarted, "create the consumer again with an earlier start")
		s.createAgain(object{"opt_start_seq": 1})
	}},
	"rate limit": {object{"max_msg_size": 1024}, object{"deliver_subject": "to", "rate_limit_bps": 4000, "metadata": stuckAfter("20s")}, func(s *scene) {
		s.jobsPerSecond, s.jobBytes = 2, 500
		s.expectAfter(api.CauseFallingBehind, "4,000 bits (500 bytes) a second", "bits, not bytes")
		s.update(object{"rate_limit_bps": 0})
	}},
	"replay": {nil, object{"deliver_subject": "to"}, func(s *scene) {
		s.jobsPerSecond = 1
		s.run(100 * time.Second)
		s.createAgain(object{"replay_policy": "original"})
		s.jobsPerSecond = 2
		s.run(80 * time.Second)
		time.Sleep(time.Second / 4)
		s.expect(api.CauseFallingBehind, "replay_policy instant")
		s.createAgain(object{"replay_policy": "instant"})
	}},
	"one at a time": {nil, object{"deliver_subject": "to", "max_ack_pending": 1, "metadata": stuckAfter("20s")}, func(s *scene) {
		s.jobsPerSecond = 2
		s.expectAfter(api.CauseFallingBehind, "max_ack_pending of 1", "Raise max_ack_pending, unless the messages", "More clients do not help")
		s.update(object{"max_ack_pending": 100})
	}},
	"two at a time": {nil, object{"deliver_subject": "to", "max_ack_pending": 2, "metadata": stuckAfter("20s")}, func(s *scene) {
		s.jobsPerSecond = 4
		s.expectAfter(api.CauseFallingBehind, "Raise max_ack_pending if the clients can work on more")
		s.update(object{"max_ack_pending": 100})
	}},
	"small batches": {nil, object{"max_batch": 1, "metadata": stuckAfter("20s")}, func(s *scene) {
		s.jobsPerSecond, s.request = 2, "1"
		s.expectAfter(api.CauseFallingBehind, "Pull larger batches", "max_batch")
		s.update(object{"max_batch": 50})
		s.request = `{"batch":50,"no_wait":true}`
	}},
	"slow reader": {
		object{"storage": "memory"}, object{
			"deliver_subject": "to", "ack_wait": time.Hour, "metadata": stuckAfter("5s"), "flow_control": true, "idle_heartbeat": time.Hour,
		}, func(s *scene) {
			s.jobsPerSecond = 3
			s.jobBytes = 64 << 10
			s.readsPerSecond = 1
			s.expectAfter(api.CauseFallingBehind, "Flow control holds deliveries back", "read faster")
			s.readsPerSecond, s.jobBytes = 100, 1
		},
	},
	"long backoff": {
		nil, object{"deliver_subject": "to", "max_ack_pending": 2, "backoff": steps(5*time.Second, time.Minute), "metadata": stuckAfter("20s")},
		func(s *scene) {
			s.jobsPerSecond = 1
			s.answer = func(m *nats.Msg) {
				if meta := testutil.Must(m.Metadata()); meta.NumDelivered > 1 || meta.Sequence.Stream > 92 {
					s.ack(m)
				}
			}
			s.expectAfter(api.CauseFallingBehind, "puts off their redelivery by up to 1m.", "or shorten backoff")
			s.update(object{"backoff": steps(time.Second, time.Second)})
		},
	},
	"long NAK delay": {nil, object{"max_ack_pending": 1}, func(s *scene) {
		s.alwaysReply("-NAK 2m")
		s.expectAfter(api.CauseMaxAckPending, "the delay that a client has asked for with NAK", "why the client answers them with NAK")
		s.answer = s.ack
	}},
	"shared subject": {nil, object{"deliver_subject": "to"}, func(s *scene) {
		s.callAPI("CONSUMER.CREATE.S.d", object{"stream_name": "S", "config": object{"durable_name": "d", "deliver_subject": "to"}})
		s.expectNote(api.NoteShared, "the consumer d has the same deliver subject", "only while it has no subscriber")
		s.subscribe("own", "")
		s.run(time.Second)
		s.update(object{"deliver_subject": "own"})
		if notes := s.ask().Notes; len(notes) > 0 {
			s.t.Errorf("with a subject of its own: %+v", notes)
		}
	}},
	"full of unclaimed": {object{"retention": "workqueue", "max_msgs": 3, "discard": "new"}, object{"filter_subject": "s.other"}, func(s *scene) {
		testutil.Must(s.nc.Request(s.subject, nil, requestTimeout))
		s.expectNote(api.NoteRefused, "No consumer's filter matches 3 of its 3 messages", "Add a consumer")
		s.update(object{"durable_name": "d", "filter_subject": "s.new"})
	}},
	"unclaimed": {object{"retention": "workqueue"}, object{"filter_subject": "s.other"}, func(s *scene) {
		s.expectNote(api.NoteUnclaimed, "3 messages", "Add a consumer")
		s.update(object{"durable_name": "d", "filter_subject": "s.new"})
	}},
}

// The messages flow once a remedy is applied, also where another setting overrides the usual one. [I-17]
func TestConsumerRemediesWork(t *testing.T) {
	for name, c := range remedyCases {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, c.stream, c.consumer)
				s.publish(3)
				c.steps(s)
				s.expectFlow()
			})
		})
	}
}

// replaceLeader restarts a single server, or makes the scene's server the leader.
func (s *scene) replaceLeader() {
	if len(s.nodes) > 1 {
		s.takeLead("S")
		return
	}
	s.stop()
	s.start()
	s.nc = s.connectAs("worker")
}

// The jobs that a work queue keeps although nobody will get them are a problem for a new leader too, until they are
// handled. [I-17]
func TestJobsLeftInAQueueAreNotForgotten(t *testing.T) {
	t.Run("stranded", func(t *testing.T) {
		onOneAndThree(t, func(t *testing.T, leader, clients *node) {
			s := newScene(leader, clients, object{"retention": "workqueue"}, object{"filter_subject": "s.new"})
			s.node.publish("s.print", 7, 1)
			s.expectFlow()
			s.update(object{"filter_subject": "s.*"})
			s.expectNote(api.NoteStranded, "7 messages")
			s.replaceLeader()
			s.resetAsAdvised(s.expectNote(api.NoteStranded, "7 messages", "Have it go back"))
			s.expectFlow()
			if s.numAcked != 9 {
				t.Errorf("%d jobs were handled, want 9", s.numAcked)
			}
		})
	})
	t.Run("given up", func(t *testing.T) {
		onOneAndThree(t, func(t *testing.T, leader, clients *node) {
			s := newScene(leader, clients, object{"retention": "workqueue", "max_msgs": 3, "discard": "new"}, object{"max_deliver": 1})
			s.publish(3)
			s.alwaysReply("-NAK")
			s.run(2 * time.Second)
			s.replaceLeader()
			s.expect(api.CauseHealthy, "3 messages were given up")
			s.answer = s.ack
			s.expectNote(api.NoteGivenUp, "The stream is full", "3 of the 3", "midge retry S c --all delivers them again")
			s.retryFailed(3)
			s.expectFlow()
			if s.numAcked != 4 {
				t.Errorf("%d jobs were handled, want 4", s.numAcked)
			}
		})
	})
}
