package failover

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// fixture is a server with a client, and with a route to the leader of the stream S. It is the tracker's Index and
// Cluster.
type fixture struct {
	tracker       *Tracker
	account       *core.Account
	client, route *core.Conn
	info          core.StreamInfo
	hasLeader     atomic.Bool
}

func (x *fixture) Lookup(_ *core.Account, subject []byte) *core.StreamInfo {
	return x.LookupName(nil, subject)
}

func (x *fixture) LookupName(_ *core.Account, name []byte) *core.StreamInfo {
	if string(name) != x.info.Name {
		return nil
	}
	return &x.info
}

func (x *fixture) Describe(string, string) Stream { return Stream{ID: "1", CanElect: true} }
func (x *fixture) CountOnline() int               { return 3 }

func (x *fixture) ConfirmLeader(*Question, func() bool) *Confirmation {
	if !x.hasLeader.Load() {
		return nil
	}
	return &Confirmation{Leader: "leader", IsDirect: true}
}

func newFixture(tb testing.TB) *fixture {
	x := &fixture{info: core.StreamInfo{Name: "S", Subjects: []string{"S"}}}
	b := core.New(new(group.Group), new(testutil.Log))
	x.account, x.tracker = b.Account("A"), New(b, x, x)
	b.SetFailover(x.tracker)
	tb.Cleanup(x.tracker.Close)
	connect := func(kind core.Kind) *core.Conn {
		near, far := net.Pipe()
		go io.Copy(io.Discard, far)
		tb.Cleanup(func() { near.Close() })
		return b.NewConn(near, kind, nil)
	}
	x.client, x.route = connect(core.KindClient), connect(core.KindRoute)
	x.route.ConfigureAsLink(func(dst []byte, _ *protocol.LinkMsg) []byte { return dst }, true, false)
	return x
}

func (x *fixture) subscribeLeader() {
	for _, subject := range []string{"S", pullPrefix + "S.C", "$JS.ACK.S.C.>"} {
		x.route.AddInterest(x.account, []byte(subject), nil, nil, []byte(subject), 1)
	}
}

func (x *fixture) newMsg(from core.Kind, subject, reply, header, payload string) *core.Msg {
	m := &core.Msg{Account: x.account, From: from, Subject: []byte(subject), Reply: []byte(reply)}
	m.SetContent([]byte(header), []byte(payload))
	return m
}

func (x *fixture) steer(m *core.Msg) core.Steering {
	p := x.client.Publisher()
	p.PushFrame()
	defer p.PopFrame()
	return x.tracker.Steer(p, m, x.account.Sublist().MatchUncounted(m.Subject))
}

// newExchanges returns functions that each pass a request and its response, or an acknowledgement, through the tracker.
func (x *fixture) newExchanges(tb testing.TB) map[string]func() {
	x.subscribeLeader()
	response := x.newMsg(core.KindRoute, "_INBOX.0123456789012345678901.abcdefgh", "", "", "{}")
	exchange := func(subject, header, payload string) func() {
		request := x.newMsg(core.KindClient, subject, string(response.Subject), header, payload)
		return func() {
			if x.steer(request) != core.SteerTracked {
				tb.Fatal("the request is not tracked")
			}
			x.account.ResponseObserver().Observe(response)
		}
	}
	ack := x.newMsg(core.KindClient, "$JS.ACK.S.C.1.1.1.1.0", "", "", "+ACK")
	return map[string]func(){
		"publish": exchange("S", "", "data"),
		"with id": exchange("S", "NATS/1.0\r\nNats-Msg-Id: 1\r\n\r\n", "data"),
		"pull":    exchange(pullPrefix+"S.C", "", `{"batch":1}`),
		"ack":     func() { x.tracker.NoteAck(x.client, ack) },
	}
}

func TestTrackingAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		for name, exchange := range x.newExchanges(t) {
			for range ackRingSize {
				exchange()
			}
			if n := testing.AllocsPerRun(1000, exchange); n != 0 {
				t.Errorf("%s: %v allocations, want 0", name, n)
			}
		}
		if n := len(x.account.ResponseObserver().(*table).requests); n != 0 {
			t.Errorf("%d answered requests are still tracked", n)
		}
		time.Sleep(2 * idleTimeout)
		if x.account.ResponseObserver() != nil {
			t.Error("an idle account keeps its table")
		}
	})
}

func BenchmarkTracking(b *testing.B) {
	for name, exchange := range newFixture(b).newExchanges(b) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				exchange()
			}
		})
	}
}

func TestTrackedRequestsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		x.subscribeLeader()
		for _, subject := range []string{pullPrefix + "S.C", "S"} {
			tracked := 0
			for x.steer(x.newMsg(core.KindClient, subject, fmt.Sprint(subject, tracked), "", "")) == core.SteerTracked {
				tracked++
			}
			if tracked != maxRequests/2 {
				t.Errorf("%d requests on %s are tracked", tracked, subject)
			}
		}
	})
}

// [JC-45] [JC-140]
func TestHoldingIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20 // of the pooled block that holds a message with its subject
		x := newFixture(t)
		m, held := x.newMsg(core.KindClient, "S", "", "", strings.Repeat("x", size-100)), 0
		for x.steer(m) == core.SteerHeld {
			held++
		}
		if held != maxHeldBytes/2/size {
			t.Errorf("%d MiB are held", held)
		}
		time.Sleep(holdTimeout - time.Millisecond)
		if !x.tracker.IsHolding() {
			t.Error("the messages are released early")
		}
		time.Sleep(2 * maxRetryDelay)
		if x.tracker.IsHolding() || x.account.HoldsMessages() || x.steer(m) != core.SteerOn {
			t.Error("messages are held for a stream that stays without a leader")
		}
		x.hasLeader.Store(true)
		time.Sleep(2 * tickInterval)
		x.hasLeader.Store(false)
		if x.steer(m) != core.SteerHeld {
			t.Error("nothing is held in the next election")
		}
	})
}

// A check must not overtake a request that is still on its way to the stream's queue. [JC-141]
func TestRequestIsNotLostBeforeItIsQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		x.hasLeader.Store(true)
		x.subscribeLeader()
		var numResponses atomic.Int32
		queued := make(chan struct{})
		for subject, handle := range map[string]func(){"S": func() { <-queued }, "inbox": func() { numResponses.Add(1) }} {
			_, err := x.account.AddHandler(subject, "", func(*core.Publisher, *core.Subscription, *core.Msg) bool { handle(); return true })
			if err != nil {
				t.Fatal(err)
			}
		}
		go func() {
			p := x.client.Publisher()
			m := p.PushFrame()
			m.Account = x.account
			m.Subject = []byte("S")
			m.Reply = []byte("inbox")
			p.Publish(m)
			p.PopFrame()
		}()
		synctest.Wait()
		x.tracker.ServerLost()
		time.Sleep(tickInterval)
		if numResponses.Load() != 0 {
			t.Error("the publish is reported as lost before the stream can have it")
		}
		close(queued)
		time.Sleep(tickInterval)
		if n := numResponses.Load(); n != 1 {
			t.Errorf("the publish that the leader has ignored gets %d responses", n)
		}
	})
}

func TestCountResponses(t *testing.T) {
	for body, want := range map[string]int64{
		"": 1, "7": 7, "+NXT 3": 3, `+NXT {"batch":4}`: 4, `{"expires":9, "batch" : 25}`: 25, `{"expires":9}`: 1, `{"batch":-2}`: 1,
		`{"batch":9223372036854775807}`:     maxBatch,
		`{"batch":99999999999999999999999}`: 1, // the consumer refuses it
	} {
		m := new(core.Msg)
		m.SetContent(nil, []byte(body))
		if got := countResponses(kindPull, m); got != want {
			t.Errorf("%q asks for %d messages, want %d", body, got, want)
		}
	}
}
