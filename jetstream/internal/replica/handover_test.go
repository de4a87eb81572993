package replica

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// inbox records what any server of a trio sends to a subject: the payload of a message, or else its status line.
type inbox struct {
	t *testing.T

	mu     sync.Mutex
	got    []string
	header string // of the last message
	reply  string // of the last message that had one
}

func (x *trio) newInbox(subject string) *inbox {
	in := &inbox{t: x.t}
	for _, b := range x.brokers {
		_, err := b.account.AddHandler(subject, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			in.mu.Lock()
			defer in.mu.Unlock()
			in.header = string(m.Header())
			text := string(m.Payload())
			if text == "" {
				text, _, _ = strings.Cut(strings.TrimPrefix(in.header, api.HeaderVersion+" "), "\r\n")
			}
			in.got = append(in.got, text)
			if len(m.Reply) > 0 {
				in.reply = string(m.Reply)
			}
			return true
		})
		if err != nil {
			x.t.Fatal(err)
		}
	}
	return in
}

// expect waits for d, and checks what has arrived since the last call.
func (in *inbox) expect(d time.Duration, want ...string) {
	in.t.Helper()
	<-time.After(d)
	synctest.Wait()
	in.mu.Lock()
	defer in.mu.Unlock()
	if !slices.Equal(in.got, want) {
		in.t.Fatalf("the client has got %q, want %q", in.got, want)
	}
	in.got = nil
}

// addConsumer creates a consumer with a long ack wait on the first server.
func (x *trio) addConsumer(name string, cfg api.ConsumerConfig) {
	x.t.Helper()
	s := x.brokers[0].stream
	if !cfg.Direct {
		cfg.Durable = name
		cfg.AckPolicy = api.AckExplicit
		cfg.AckWait = time.Hour
	}
	if refused := cfg.Prepare(&api.ConsumerEnv{Stream: s.Config()}, false); refused != nil {
		x.t.Fatal(refused)
	}
	var err error
	if gone := s.Call(func() { _, err = s.AddConsumer(name, &cfg) }); gone != nil || err != nil {
		x.t.Fatal(gone, err)
	}
}

// transferAfter transfers the leadership to the second server, and calls f before the given step of the transfer.
func (x *trio) transferAfter(step catchup.LeaderTransferStep, f func()) {
	x.t.Helper()
	synctest.Wait()
	x.transferWith(func(s catchup.LeaderTransferStep) bool {
		if s == step {
			f()
		}
		return true
	})
}

func (x *trio) transfer() { x.transferAfter("", nil) }

// A waiting pull continues at the successor with what is left of its batch, and keeps its heartbeats and its expiry.
// [JC-122]
func TestPullIsHandedOver(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addConsumer("PULL", api.ConsumerConfig{})
		in := x.newInbox("waits")
		x.send(0, pullSubject, "waits", fmt.Sprintf(`{"batch":5,"max_bytes":10000,"expires":%d,"idle_heartbeat":%d}`, 10*time.Second, 4*time.Second))
		x.publish("before")
		in.expect(3*time.Second, "before")
		size := len("s.x") + len(in.reply) + len(in.header) + len("before")
		x.transfer()
		in.expect(900 * time.Millisecond)
		in.expect(200*time.Millisecond, "100 Idle Heartbeat")
		x.publish("later!")
		in.expect(5800*time.Millisecond, "later!", "100 Idle Heartbeat")
		in.expect(200*time.Millisecond, "408 Request Timeout")
		if want := fmt.Sprintf("Nats-Pending-Messages: 3\r\nNats-Pending-Bytes: %d\r\n", 10000-2*size); !strings.Contains(in.header, want) {
			t.Errorf("the pull ends with %q, want %q", in.header, want)
		}
	})
}

// Pulls that do not fit into one request between servers are handed over too, in their order. [JC-122]
func TestManyPullsAreHandedOver(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		const numPulls = 400
		x.addConsumer("PULL", api.ConsumerConfig{})
		long := strings.Repeat("x", 2*forwardChunkBytes/numPulls)
		first, all := x.newInbox(long+".0"), x.newInbox(long+".*")
		for n := range numPulls {
			x.send(0, pullSubject, fmt.Sprint(long, ".", n), "")
		}
		x.transfer()
		x.publish("one")
		first.expect(time.Second, "one")
		all.expect(0, "one")
		s, waiting := x.brokers[1].stream, 0
		if err := s.Inspect(func() { waiting = s.Consumer("PULL").Info().NumWaiting }); err != nil || waiting != numPulls-1 {
			t.Errorf("%d pulls wait: %v", waiting, err)
		}
	})
}

// During a transfer, pulls reach the leader, both servers or the successor, and each is served once. The same pull is
// served again right afterwards. [JC-122]
func TestPullsDuringATransferAreServedOnce(t *testing.T) {
	for name, servers := range map[string][]int{"leader": {0}, "both": {0, 1}, "successor": {1}} {
		t.Run(name, func(t *testing.T) {
			withTrio(t, func(t *testing.T, x *trio) {
				x.addConsumer("PULL", api.ConsumerConfig{})
				for _, text := range []string{"one", "two", "three"} {
					x.publish(text)
				}
				in := x.newInbox("waits")
				x.transferAfter(catchup.StepReady, func() {
					for _, server := range servers {
						x.send(server, pullSubject, "waits", "")
					}
				})
				in.expect(duplicateMargin/2, "one")
				x.send(1, pullSubject, "waits", "")
				in.expect(0, "two")
			})
		})
	}
}

// An acknowledgement during a transfer takes effect and is confirmed. A pull for a consumer that does not exist gets
// "no responders" as at any other time. [JC-122]
func TestAcknowledgementDuringATransfer(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addConsumer("PULL", api.ConsumerConfig{MaxAckPending: 1})
		in := x.newInbox("waits")
		confirmed := x.newInbox("confirmed")
		stray := x.newInbox("stray")
		x.publish("one")
		x.publish("two")
		x.send(0, pullSubject, "waits", "2")
		in.expect(0, "one")
		x.transferAfter(catchup.StepReady, func() {
			x.send(0, in.reply, "confirmed", "+ACK")
			x.send(1, pullSubject+"X", "stray", "")
		})
		in.expect(time.Second, "two")
		confirmed.expect(0, "")
		stray.expect(0, "503")
		for i, b := range x.brokers {
			if b.account.HasInterest([]byte(pullSubject + "X")) {
				t.Errorf("N%d still subscribes for all consumers", i)
			}
		}
	})
}

// The successor knows which messages are due for redelivery, and which client is pinned. [JC-122]
func TestRedeliveryAndPinAreHandedOver(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addConsumer("PULL", api.ConsumerConfig{PriorityPolicy: api.PriorityPinned, PriorityGroups: []string{"G"}, PinnedTTL: time.Hour})
		pinned, other := x.newInbox("pinned"), x.newInbox("other")
		x.publish("one")
		x.send(0, pullSubject, "pinned", `{"group":"G"}`)
		pinned.expect(0, "one")
		_, id, _ := strings.Cut(strings.TrimSpace(pinned.header), "Nats-Pin-Id: ")
		x.send(0, pullSubject, "other", `{"group":"G"}`)
		x.send(0, pinned.reply, "", "-NAK")
		x.transfer()
		other.expect(time.Second)
		x.send(1, pullSubject, "pinned", fmt.Sprintf(`{"group":"G","id":%q}`, id))
		pinned.expect(time.Second, "one")
	})
}

// The consumer of a mirror, which no replica stores, continues at the successor with its numbering and heartbeats.
// [JC-122]
func TestDirectConsumerIsHandedOver(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		in := x.newInbox("mirror")
		x.addConsumer("M", api.ConsumerConfig{Direct: true, DeliverSubject: "mirror", AckPolicy: api.AckNone, MaxDeliver: 1, Heartbeat: time.Second})
		x.publish("one")
		in.expect(800*time.Millisecond, "one")
		x.transfer()
		<-time.After(300 * time.Millisecond)
		synctest.Wait()
		if !slices.Contains(in.got, "100 Idle Heartbeat") {
			t.Errorf("the heartbeat is late: %q", in.got)
		}
		in.got = nil
		x.publish("two")
		in.expect(0, "two")
		if !strings.HasPrefix(in.reply, "$JS.ACK.S.M.1.2.2.") {
			t.Errorf("the second delivery is %s", in.reply)
		}
	})
}

// If the transfer fails, the former leader ends its pulls only once another server subscribes for the consumer.
// It passes the held acknowledgements to that server. [JC-123]
func TestPullsAreEndedOnceTheNextAreServed(t *testing.T) {
	for name, refused := range map[string]catchup.LeaderTransferStep{"no transfer": catchup.StepAnnounceTransfer, "no forwarding": catchup.StepLast} {
		t.Run(name, func(t *testing.T) {
			withTrio(t, func(t *testing.T, x *trio) {
				x.addConsumer("PULL", api.ConsumerConfig{})
				waits, held := x.newInbox("waits"), x.newInbox("held")
				x.publish("one")
				x.send(0, pullSubject, "waits", "2")
				waits.expect(0, "one")
				x.transferWith(func(s catchup.LeaderTransferStep) bool {
					if s == catchup.StepAnnounceTransfer {
						x.send(0, pullSubject, "held", "")
						x.send(0, waits.reply, "", "+TERM")
					}
					return s != refused
				})
				waits.expect(consumersTimeout / 2)
				held.expect(0)
				// The servers have no routes, so these subscriptions stand for those of the successor.
				acks := x.newInbox(waits.reply)
				x.newInbox(pullSubject)
				x.brokers[0].stream.Env.Interest.Changed.Notify()
				waits.expect(0, api.LeadershipChange)
				held.expect(0, api.LeadershipChange)
				acks.expect(0, "+TERM")
				if got := x.storedPayloads(1); len(got) != 1 {
					t.Errorf("the successor has stored %q", got)
				}
			})
		})
	}
}

// A leader whose transfer fails serves the pulls that have arrived meanwhile, and the other replica leaves them alone.
// [JC-123]
func TestLeaderServesHeldPullsAfterFailedTransfer(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addConsumer("PULL", api.ConsumerConfig{})
		in := x.newInbox("waits")
		x.publish("one")
		x.setDropFilter(func(to string) bool { return to == "N1" })
		x.transferAfter(catchup.StepReady, func() {
			x.send(0, pullSubject, "waits", "")
			x.send(1, pullSubject, "waits", "")
		})
		in.expect(10*time.Second, "one")
	})
}

// Only so many transfers of a server run at a time, and none begins once it shuts down. [JC-127]
func TestTransfersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p transferPacer
		began, release := time.Now(), func() {}
		for range maxOutgoingTransfers {
			release = p.admit(nil)
		}
		time.AfterFunc(time.Second, release)
		release = p.admit(nil)
		if time.Since(began) != time.Second {
			t.Errorf("a transfer begins after %v, and not when another ends", time.Since(began))
		}
		p.isClosed.Store(true)
		release()
		if p.admit(nil) != nil {
			t.Error("a transfer begins during the shutdown")
		}
	})
}
