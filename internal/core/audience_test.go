package core

import (
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// The audience table says which kinds of connection may receive a message from each kind of sender. The columns here
// are: local subscribers, routes, leafnode connections where this server is the hub, those where it is the spoke, and
// other clusters.
func TestAudienceRows(t *testing.T) {
	for from, want := range map[Kind]struct{ local, route, hub, spoke, gateways bool }{
		KindClient:    {true, true, true, true, true},
		KindSystem:    {true, true, true, true, true},
		KindJetStream: {true, true, true, true, true},
		KindAccount:   {true, true, true, true, true},
		KindRoute:     {true, false, true, false, false},
		KindGateway:   {true, true, true, true, false},
		KindLeafHub:   {true, true, true, true, true},
		KindLeafSpoke: {true, false, true, true, true},
	} {
		for _, to := range []Kind{KindClient, KindSystem, KindJetStream, KindAccount} {
			if from.MayDeliverTo(to) != want.local {
				t.Errorf("%v to %v: %v", from, to, !want.local)
			}
		}
		for to, w := range map[Kind]bool{KindRoute: want.route, KindLeafHub: want.hub, KindLeafSpoke: want.spoke} {
			if from.MayDeliverTo(to) != w {
				t.Errorf("%v to %v (kind %d): %v, want %v", from, to, to, !w, w)
			}
		}
		if got := from.IsOfferedToGateways(); got != want.gateways {
			t.Errorf("%v offered to other clusters: %v", from, got)
		}
	}
}

// fakeGateways records the subjects of the messages that are offered to other clusters.
type fakeGateways struct{ subjects []string }

func (g *fakeGateways) ForwardReply(*Publisher, *Msg) bool { return false }

// HasInterest always returns false.
func (g *fakeGateways) HasInterest(*Account, []byte) bool { return false }

// HasSubscription always returns false.
func (g *fakeGateways) Subscriptions(*Account, []byte) []GatewaySubscription { return nil }
func (g *fakeGateways) HasSubscription(*Account, []byte, string) bool        { return false }

func (g *fakeGateways) OutboundLinks() []*Conn { return nil }

func (g *fakeGateways) AppendInterest(dst []sublist.Key, _ *Account, _ []byte) []sublist.Key {
	return dst
}

// AddTargets records the subject of m and adds no targets.
func (g *fakeGateways) AddTargets(_ *Publisher, m *Msg, _ []string) {
	g.subjects = append(g.subjects, string(m.Subject))
}

// Delivery follows the audience table. A message from each kind of sender reaches the kinds of receiver that the table
// allows, and is offered to other clusters only if offeredToGateways says so.
func TestDeliveryFollowsAudience(t *testing.T) {
	for from := range kindCount {
		b := newBench(t)
		g := new(fakeGateways)
		b.broker.SetGateways(g)
		sender := b.join(from, "")
		client := b.join(KindClient, "")
		client.sub("a 1")
		if !sender.pub("a", "x") {
			t.Errorf("%v: not delivered", from)
		}
		client.expectReceived("1 a x")
		if want := from.IsOfferedToGateways(); (len(g.subjects) == 1) != want {
			t.Errorf("%v: offered %q to other clusters, want %v", from, g.subjects, want)
		}
	}
}

// Messages of one account do not reach another.
func TestAccountsAreIsolated(t *testing.T) {
	b := newBench(t)
	one, two := b.join(KindClient, "ONE"), b.join(KindClient, "TWO")
	one.sub("> 1")
	two.sub("> 2")
	if !one.pub("a", "x") {
		t.Error("not delivered in its own account")
	}
	one.expectReceived("1 a x")
	two.expectReceived()
	in, out := b.broker.Account("ONE").Traffic()
	if in != (Traffic{1, 1}) || out != (Traffic{1, 1}) {
		t.Errorf("ONE counts %v in, %v out", in, out)
	}
	if in, out := b.broker.Account("TWO").Traffic(); in.Msgs+out.Msgs != 0 {
		t.Errorf("TWO counts %v in, %v out", in, out)
	}
}

// Every kind has a name, a prefix for log lines, and a number that represents it in trace events. [T-19]
func TestKinds(t *testing.T) {
	for k, want := range map[Kind]struct {
		name string
		wire int
		link bool
	}{
		KindClient: {"Client", 0, false}, KindRoute: {"Router", 1, true}, KindGateway: {"Gateway", 2, true},
		KindLeafHub: {"Leafnode", 4, true}, KindLeafSpoke: {"Leafnode", 4, true},
		KindSystem: {"System", 3, false}, KindJetStream: {"JetStream", 5, false}, KindAccount: {"Account", 6, false},
	} {
		if k.String() != want.name || int(k.TraceKind()) != want.wire || k.IsLink() != want.link || k.IsClient() != (k == KindClient) {
			t.Errorf("kind %d is %v, wire %d, link %v", k, k, k.TraceKind(), k.IsLink())
		}
	}
}
