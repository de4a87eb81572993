package replica

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// The servers of a trio have no routes, so a test sends each publish directly to the servers that would receive it.

// transferWith transfers leadership from the first server to the second. It calls step before each request of the
// protocol that forwards held publishes (see transfer.go), and drops the request if step returns false.
func (x *trio) transferWith(step func(s catchup.LeaderTransferStep) bool) {
	x.t.Helper()
	x.watchRequests(func(_ string, q *catchup.Request) bool { return q.Forwarding == nil || step(q.Forwarding.Step) })
	if err := x.replicas[0].TransferLeadership("N1"); err != nil {
		x.t.Fatal(err)
	}
}

// expectStored waits for the transfer to finish. It then checks that the second replica has the messages in want, and
// that exactly one server subscribes to the stream's subject.
func (x *trio) expectStored(want ...string) {
	x.t.Helper()
	<-time.After(10 * time.Second)
	if got := x.storedPayloads(1); !slices.Equal(got, want) {
		x.t.Errorf("the stream has %q, want %q", got, want)
	}
	listeners := 0
	for _, b := range x.brokers {
		if b.account.HasInterest([]byte("s.x")) {
			listeners++
		}
	}
	if listeners != 1 {
		x.t.Errorf("%d servers subscribe to the stream's subject", listeners)
	}
}

// During a leadership transfer, publishes reach the leader, both servers, or only the successor, and one
// reaches the successor late. Each is stored once, in order. [JC-40]
func TestForwardingStoresEachPublishOnce(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		send := func(server int, text string) { // as from a nats-server, without a serial number
			b := x.brokers[server]
			route := b.account.Broker().NewPublisher(core.KindRoute)
			route.PublishWithIntent(core.IntentServer, b.account, []byte("s.x"), nil, nil, []byte(text))
			route.EndBatch()
		}
		x.transferWith(func(s catchup.LeaderTransferStep) bool {
			switch s {
			case catchup.StepAnnounceTransfer:
				send(0, "leader")
			case catchup.StepReady:
				for _, server := range []int{0, 1} {
					send(server, "both")
					send(server, "both")
				}
				send(0, "late")
			default:
			}
			return true
		})
		<-time.After(duplicateMargin / 2)
		send(1, "late")
		send(1, "both")
		send(1, "successor")
		x.expectStored("leader", "both", "both", "late", "both", "successor")
	})
}

// Serial numbers tell equal publishes apart. Where one copy has none, the content decides. [JC-40]
func TestDuplicateFilter(t *testing.T) {
	for _, tt := range []struct {
		forwarded, direct []uint64
		want              []bool
	}{
		{[]uint64{1, 2}, []uint64{2, 3, 2}, []bool{true, false, false}},
		{[]uint64{0}, []uint64{1, 2}, []bool{true, false}},
		{[]uint64{1}, []uint64{0, 0}, []bool{true, false}},
	} {
		var forwarded []catchup.HeldMessage
		for _, serial := range tt.forwarded {
			forwarded = append(forwarded, catchup.HeldMessage{Serial: serial})
		}
		filter := newDuplicateFilter(forwarded)
		for i, serial := range tt.direct {
			if got := filter.consumeDuplicate(&catchup.HeldMessage{Serial: serial}); got != tt.want[i] {
				t.Errorf("%v: publish %d is a duplicate: %v", tt, i, got)
			}
		}
	}
}

// The successor waits for as long as the leader keeps forwarding, however long all steps take together. [JC-40]
func TestSlowForwardingLosesNothing(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		for _, b := range x.brokers {
			b.stream.Env.MaxBufferedBytes = 16 * forwardChunkBytes
		}
		large := strings.Repeat("x", forwardChunkBytes)
		x.transferWith(func(s catchup.LeaderTransferStep) bool {
			switch s {
			case catchup.StepAnnounceTransfer:
				for range 3 {
					x.send(0, "s.x", "", large)
					synctest.Wait()
				}
			case catchup.StepMore, catchup.StepLast:
				<-time.After(forwardTimeout / 2)
			default:
			}
			return true
		})
		<-time.After(4 * forwardTimeout)
		if n := len(x.storedPayloads(1)); n != 3 {
			t.Errorf("the stream has %d messages, want 3", n)
		}
	})
}

// A successor refuses the forwarding. The leader stores the publishes that it has held back, and still transfers
// leadership. [JC-96]
func TestTransferWithoutForwarding(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.transferWith(func(catchup.LeaderTransferStep) bool {
			x.send(0, "s.x", "", "held")
			synctest.Wait()
			return false
		})
		x.expectStored("held")
		if !x.replicas[1].Leadership().Leads {
			t.Error("the second server does not lead")
		}
	})
}

// The Raft messages to the successor are lost, so the transfer fails. The leader keeps leading, and stores the
// publishes that arrived in the meantime. The successor drops the publishes that it has held back, and does not store
// them when it becomes the leader later.
func TestLeaderStoresHeldPublishesAfterFailedTransfer(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.setDropFilter(func(to string) bool { return to == "N1" })
		x.transferWith(func(s catchup.LeaderTransferStep) bool {
			if s == catchup.StepReady {
				x.send(0, "s.x", "", "held")
				x.send(1, "s.x", "", "held")
			}
			return s != catchup.StepCancel
		})
		<-time.After(5 * time.Second)
		x.setDropFilter(nil)
		x.expectStored("held")
		x.transferWith(func(catchup.LeaderTransferStep) bool { return true })
		x.expectStored("held")
	})
}

// The leader's forwarded publishes never reach the successor. The successor therefore cannot tell which of its own held
// publishes are duplicates. It drops them all, and goes on to store new publishes.
func TestSuccessorContinuesWithoutForwarding(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.transferWith(func(s catchup.LeaderTransferStep) bool {
			if s == catchup.StepReady {
				x.send(1, "s.x", "", "held")
			}
			return s != catchup.StepLast
		})
		<-time.After(forwardTimeout)
		synctest.Wait()
		x.send(1, "s.x", "", "later")
		x.expectStored("later")
	})
}

// The duplicate filter ignores the headers that servers add to a traced publish, because they depend on the path that
// the publish took. Two publishes that differ in a header set by the publisher are not duplicates.
func TestDuplicateFilterIgnoresTraceHeaders(t *testing.T) {
	publish := func(header string) catchup.HeldMessage {
		return catchup.HeldMessage{Subject: []byte("s"), Header: []byte("NATS/1.0\r\n" + header + "\r\n")}
	}
	twins := newDuplicateFilter([]catchup.HeldMessage{publish("Id: 1\r\n")})
	if twins.consumeDuplicate(new(publish("Id: 2\r\n"))) {
		t.Error("another publish is taken for a twin")
	}
	if !twins.consumeDuplicate(new(publish("Id: 1\r\nNats-Trace-Hop: 2\r\nMidge-Trace-Parent: x\r\n"))) {
		t.Error("the twin is not found")
	}
}

// If the successor does not respond, the transfer goes on without forwarding. It still passes over an offline replica,
// of which Raft knows nothing. [JC-41]
func TestTransferWithoutForwardingPassesOverAnOfflineReplica(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.isN1Offline.Store(true)
		x.dropsRequests.Store(true)
		synctest.Wait() // the logs are equally long
		if err := x.replicas[0].TransferLeadership(""); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if got := x.replicas[0].Leadership().Leader; got != "N2" {
			t.Errorf("%q leads, want N2", got)
		}
	})
}
