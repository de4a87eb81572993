package tracing_test

// This file holds the flows of consumers against what their workers have counted.

import (
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

type tally struct{ Messages, Errors, Dropped uint64 }

// workerCounts is what the workers of the consumer C have counted, by their names.
type workerCounts struct {
	mu     sync.Mutex
	byName map[string]tally
}

func (l *workerCounts) add(name string, n tally) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.byName[name]
	l.byName[name] = tally{old.Messages + n.Messages, old.Errors + n.Errors, old.Dropped + n.Dropped}
}

// workshop is a cluster with the stream S and its consumer C.
type workshop struct {
	*harness.JetStreamCluster
	workerCounts
	admin *nats.Conn
}

func startWorkshop(t *testing.T, numMessages int, config jetstream.ConsumerConfig) *workshop {
	t.Helper()
	w := &workshop{JetStreamCluster: harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})}
	w.byName, w.admin = make(map[string]tally), connectWithName(t, w.Servers[0], "a", "admin")
	s := createStream(t, w.admin, 0)
	config.Durable = "C"
	if config.DeliverSubject == "" {
		testutil.Must(s.CreateConsumer(t.Context(), config))
	} else {
		testutil.Must(s.CreatePushConsumer(t.Context(), config))
	}
	send(t, w.admin, "s", numMessages)
	time.Sleep(time.Second)
	return w
}

func workerName(server int) string { return fmt.Sprint("worker-", server) }

// pull connects a worker to a server.
func (w *workshop) pull(t *testing.T, server int) jetstream.Consumer {
	t.Helper()
	js := testutil.Must(jetstream.New(connectWithName(t, w.Servers[server], "a", workerName(server))))
	return testutil.Must(js.Consumer(t.Context(), "S", "C"))
}

// consume starts a worker on each server. handle returns what went wrong with a delivery.
func (w *workshop) consume(t *testing.T, handle func(server int, m jetstream.Msg) tally) {
	t.Helper()
	for i := range w.Servers {
		count := func(m jetstream.Msg) {
			w.add(workerName(i), tally{Messages: 1})
			w.add(workerName(i), handle(i, m))
		}
		t.Cleanup(testutil.Must(w.pull(t, i).Consume(count, jetstream.PullMaxMessages(10))).Stop)
	}
}

// expectLedger checks the flows once the workers have finished.
func (w *workshop) expectLedger(t *testing.T, minMessages uint64) {
	t.Helper()
	time.Sleep(time.Minute)
	got, total := make(map[string]tally), uint64(0)
	for _, f := range askFlows(t, w.admin, flows.Query{}).Flows {
		if f.Role == flows.Consume {
			got[f.Client] = tally{f.Messages, f.Errors, f.Dropped}
			total += f.Messages
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !maps.Equal(got, w.byName) || total < minMessages {
		t.Errorf("the flows have %+v, and the workers %+v; want at least %d messages", got, w.byName, minMessages)
	}
}

func TestChangeOfLeaderLosesNoDelivery(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := startWorkshop(t, 600, jetstream.ConsumerConfig{AckWait: 10 * time.Second})
		w.consume(t, func(_ int, m jetstream.Msg) tally {
			time.Sleep(20 * time.Millisecond)
			for m.DoubleAck(t.Context()) != nil && t.Context().Err() == nil { // there may be no leader
				time.Sleep(100 * time.Millisecond)
			}
			return tally{}
		})
		for _, request := range []string{"CONSUMER.LEADER.STEPDOWN.S.C", "STREAM.LEADER.STEPDOWN.S"} {
			time.Sleep(time.Second)
			var r api.Response
			harness.RequestJSON(t, w.admin, api.Prefix+request, "", &r)
			if r.Error != nil {
				t.Fatal(r.Error)
			}
		}
		w.expectLedger(t, 600)
	})
}

func TestFailuresCountForTheirWorker(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := startWorkshop(t, 300, jetstream.ConsumerConfig{AckWait: 2 * time.Second, MaxDeliver: 2})
		w.consume(t, func(_ int, m jetstream.Msg) tally {
			time.Sleep(10 * time.Millisecond)
			meta := testutil.Must(m.Metadata())
			failed := tally{Errors: 1, Dropped: meta.NumDelivered - 1}
			switch meta.Sequence.Stream % 6 {
			case 0: // it times out
			case 1:
				m.Nak()
			case 2:
				m.NakWithDelay(time.Second)
			case 3:
				m.Term()
			default:
				m.InProgress()
				m.Ack()
				return tally{}
			}
			return failed
		})
		w.expectLedger(t, 450)
	})
}

func TestUnacknowledgedDeliveriesNeedNotBeErrors(t *testing.T) {
	for _, policy := range []jetstream.AckPolicy{jetstream.AckAllPolicy, jetstream.AckNonePolicy} {
		t.Run(policy.String(), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				w := startWorkshop(t, 300, jetstream.ConsumerConfig{AckPolicy: policy})
				w.consume(t, func(_ int, m jetstream.Msg) tally {
					time.Sleep(10 * time.Millisecond)
					if policy == jetstream.AckAllPolicy && testutil.Must(m.Metadata()).Sequence.Stream%20 == 0 {
						m.Ack()
					}
					return tally{}
				})
				w.expectLedger(t, 300)
			})
		})
	}
}

// Each fetch has an inbox of its own.
func TestFetchesCountForTheirWorker(t *testing.T) {
	for _, c := range []struct{ batch, numFetches int }{{500, 3}, {1, 200}} {
		t.Run(fmt.Sprint("batch of ", c.batch), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				total := 3 * c.batch * c.numFetches
				w := startWorkshop(t, total, jetstream.ConsumerConfig{MaxAckPending: -1})
				var workers sync.WaitGroup
				for i := range w.Servers {
					consumer := w.pull(t, i)
					workers.Go(func() {
						for range c.numFetches {
							for m := range testutil.Must(consumer.Fetch(c.batch)).Messages() {
								w.add(workerName(i), tally{Messages: 1})
								m.Ack()
							}
							time.Sleep(5 * time.Millisecond)
						}
					})
				}
				workers.Wait()
				w.expectLedger(t, uint64(total))
			})
		})
	}
}

func TestPushConsumerFollowsItsSubscriber(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := startWorkshop(t, 0, jetstream.ConsumerConfig{DeliverSubject: "push"})
		for i, srv := range w.Servers {
			nc := connectWithName(t, srv, "a", workerName(i))
			testutil.Must(nc.Subscribe("push", func(m *nats.Msg) {
				w.add(workerName(i), tally{Messages: 1})
				m.Ack()
			}))
			send(t, nc, "s", 200)
			time.Sleep(time.Second)
			nc.Close()
			time.Sleep(time.Second)
		}
		w.expectLedger(t, 600)
	})
}

func TestBadMemberOfPushQueueGroupIsNamed(t *testing.T) {
	for want, handleBadly := range map[string]func(m *nats.Msg){
		`takes .* on S > C; the others, .*`:                                 func(m *nats.Msg) { time.AfterFunc(300*time.Millisecond, func() { m.Ack() }) },
		`terminated \d+ of \d+ deliveries of S > C; the others, 0 of \d+\.`: func(m *nats.Msg) { m.Term() },
	} {
		harness.Simulate(t, func(t *testing.T) {
			w := startWorkshop(t, 0, jetstream.ConsumerConfig{DeliverSubject: "push", DeliverGroup: "group"})
			var info api.ConsumerInfo
			harness.RequestJSON(t, w.admin, api.Prefix+"CONSUMER.INFO.S.C", "", &info)
			srv := w.Servers[0]
			if info.Cluster.Leader == "N0" {
				srv = w.Servers[1]
			}
			testutil.Must(connectWithName(t, srv, "a", "good").QueueSubscribe("push", "group", func(m *nats.Msg) { m.Ack() }))
			testutil.Must(connectWithName(t, srv, "a", "bad").QueueSubscribe("push", "group", handleBadly))
			for range 300 {
				send(t, w.admin, "s", 3)
				time.Sleep(100 * time.Millisecond)
			}
			var total uint64
			for _, f := range expectFindings(t, w.admin, `.*bad \(cid \d+ on N\d\) `+want).Flows {
				if f.Role == flows.Consume {
					total += f.Messages
				}
			}
			if total != 900 {
				t.Errorf("the flows have %d deliveries", total)
			}
		})
	}
}

func TestManyWorkersAreToldApart(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := startWorkshop(t, 3000, jetstream.ConsumerConfig{})
		for range 15 {
			w.consume(t, func(_ int, m jetstream.Msg) tally {
				time.Sleep(300 * time.Millisecond)
				m.Ack()
				return tally{}
			})
		}
		w.expectLedger(t, 3000)
	})
}
