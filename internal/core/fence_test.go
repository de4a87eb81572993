package core

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/protocol"
)

// joinLink returns a link to another midge, in the account A, whose handshake is complete.
func (b *bench) joinLink(kind Kind) *benchConn {
	c := b.unauthenticatedConn(kind)
	if kind.IsLeafnode() {
		if err := c.AdmitLeafnode(b.grant("A")); err != nil {
			b.t.Fatal(err)
		}
	}
	c.ConfigureAsLink(protocol.AppendRouteMsg, true, true)
	c.SetPeerIsMidge(true)
	c.StartPing(0, 0, false)
	return c
}

// receiveOnLink handles a message on the subject "a" from the other server of a link.
func (m *benchConn) receiveOnLink(names ...[]byte) (delivered bool) {
	p := m.Publisher()
	msg := p.PushFrame()
	defer p.EndBatch()
	defer p.PopFrame()
	msg.Account, msg.Subject = m.broker.Account("A"), []byte("a")
	msg.SetContent(nil, nil)
	return p.DecodeQueueNames(msg, names) != ConsumedArrival && p.Publish(msg)
}

// takeEnvelopes returns the envelopes that were written since the last call, and the number of PINGs.
func (m *benchConn) takeEnvelopes() (names [][]byte, pings int) {
	m.bench.awaitWrites()
	written := string(m.sock.take())
	for word := range strings.FieldsSeq(written) {
		if isEnvelope(word) {
			names = append(names, []byte(word))
		}
	}
	return names, strings.Count(written, protocol.PingLine)
}

// newIntake returns an intake that takes the messages on the given subjects of the account A, and their count.
func (b *bench) newIntake(subjects ...string) (*Intake, *int) {
	in, count := new(Intake), new(int)
	for _, subject := range subjects {
		if _, err := b.broker.Account("A").AddHandler(subject, "", func(p *Publisher, _ *Subscription, m *Msg) bool {
			if !in.Admit(p, m) {
				return false
			}
			*count++
			return true
		}); err != nil {
			b.t.Fatal(err)
		}
	}
	return in, count
}

func TestFenceCoversTheLinksOfItsScope(t *testing.T) {
	for scope, fenced := range map[FenceScope]kindSet{ClusterScope: kindSetOf(KindRoute, KindLeafSpoke), GatewayScope: kindSetOf(KindGateway)} {
		for _, kind := range []Kind{KindRoute, KindGateway, KindLeafHub, KindLeafSpoke} {
			b := newBench(t)
			b.broker.gateways = new(fakeGateways)
			link := b.joinLink(kind)
			in, _ := b.newIntake("a")
			in.Raise(b.broker.Account("A").SetFence(scope))
			if got, want := link.receiveOnLink(), fenced&(1<<kind) == 0; got != want {
				t.Errorf("scope %d, %v: admitted before the PONG: %v, want %v", scope, kind, got, want)
			}
			if !b.joinLink(kind).receiveOnLink() || !b.join(KindClient, "A").pub("a", "") {
				t.Errorf("scope %d, %v: the message of a later link or a client is refused", scope, kind)
			}
			link.HandlePong()
			if !link.receiveOnLink() {
				t.Errorf("scope %d, %v: refused after the PONG", scope, kind)
			}
		}
	}
}

func TestFenceWaitsForItsOwnPong(t *testing.T) {
	b := newBench(t)
	route, acc := b.joinLink(KindRoute), b.broker.Account("A")
	earlier, takenByEarlier := b.newIntake("a")
	later, takenByLater := b.newIntake("a")
	route.Probe()
	first := acc.SetFence(ClusterScope)
	earlier.Raise(first)
	later.Raise(acc.SetFence(ClusterScope))
	later.Raise(first) // lowers nothing
	for range 4 {
		route.receiveOnLink()
		route.HandlePong()
	}
	if *takenByEarlier != 2 || *takenByLater != 1 {
		t.Errorf("the intakes have taken %d and %d messages, want 2 and 1", *takenByEarlier, *takenByLater)
	}
}

func TestFenceIsRelayed(t *testing.T) {
	for _, tt := range []struct {
		scope                       FenceScope
		toRelay, toLeader, upstream Kind
	}{
		{GatewayScope, KindRoute, KindRoute, KindGateway},
		{GatewayScope, KindLeafSpoke, KindLeafHub, KindGateway},
		{ClusterScope, KindLeafSpoke, KindLeafHub, KindRoute},
	} {
		leader, relay := newBench(t), newBench(t)
		leader.broker.gateways = new(fakeGateways)
		toRelay := leader.joinLink(tt.toRelay)
		toLeader := relay.joinLink(tt.toLeader)
		upstream := relay.joinLink(tt.upstream)
		_, takenByOld := leader.newIntake("a")
		fenced, takenByNew := leader.newIntake("a")
		fenced.Raise(leader.broker.Account("A").SetFence(tt.scope))
		request, _ := toRelay.takeEnvelopes()
		toLeader.receiveOnLink(request...)
		toRelay.HandlePong()
		if err := toLeader.AddInterest(relay.broker.Account("A"), []byte("a"), nil, nil, []byte("a"), 1); err != nil {
			t.Fatal(err)
		}
		if _, pings := upstream.takeEnvelopes(); pings != 1 {
			t.Fatalf("%+v: the relay has sent %d PINGs, want 1", tt, pings)
		}
		for range 2 {
			upstream.receiveOnLink()
			names, _ := toLeader.takeEnvelopes()
			toRelay.receiveOnLink(names...)
			upstream.HandlePong()
		}
		if *takenByOld != 2 || *takenByNew != 1 {
			t.Errorf("%+v: taken %d times without the fence and %d times with it, want 2 and 1", tt, *takenByOld, *takenByNew)
		}
	}
}

func TestIntakeTakesAMessageOnce(t *testing.T) {
	b := newBench(t)
	route := b.joinLink(KindRoute)
	_, count := b.newIntake("a", "*")
	route.receiveOnLink()
	route.receiveOnLink()
	if *count != 2 {
		t.Errorf("2 messages were taken %d times", *count)
	}
}
