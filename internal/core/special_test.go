package core

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// listingFailover lists the payloads of the messages that it sees.
type listingFailover struct {
	Failover
	ResponseObserver
	seen []string
}

func (f *listingFailover) Observe(m *Msg) { f.seen = append(f.seen, string(m.Payload())) }

func (f *listingFailover) Steer(_ *Publisher, m *Msg, _ *sublist.Result[*Subscription]) Steering {
	f.Observe(m)
	return SteerOn
}

func TestFailoverSeesOnlyWhatMayConcernAStream(t *testing.T) {
	b := newBench(t)
	client := b.join(KindClient, "")
	route := b.join(KindRoute, "")
	b.join(KindClient, "").sub("orders 1")
	f := new(listingFailover)
	b.broker.SetFailover(f)
	defer b.broker.SetFailover(nil)
	client.Account().SetResponseObserver(f)

	client.pubInBatch("orders", "reply", "request")
	client.pub("orders", "ordinary")
	client.pub("other", "no subscriber")
	route.pub("orders", "possible response")
	client.Account().SetHoldsMessages(true)
	client.pub("orders", "behind held messages")

	want := []string{"request", "no subscriber", "possible response", "behind held messages"}
	if !slices.Equal(f.seen, want) {
		t.Errorf("the Failover has seen %q, want %q", f.seen, want)
	}
}

// A response through a service import takes the path of one to an inbox, except in the system account, whose clients
// must not see the API's responses to all accounts.
func TestServiceResponseIsSpecialOnlyInSystemAccount(t *testing.T) {
	const reply = replyPrefix + "abcdef.ghijkl"
	b := newBench(t)
	b.broker.Account("SYS").MarkSystem()
	for account, isSystem := range map[string]bool{"A": false, "SYS": true} {
		responder, listener := b.join(KindClient, account), b.join(KindClient, account)
		acc := responder.Account()
		listener.sub("> 1")
		responder.pub(reply, "answer")
		if got := listener.takeReceived(); (len(got) == 0) != isSystem {
			t.Errorf("%s: a wildcard has got %q", account, got)
		}
		if responder.Publisher().isSpecial(&Msg{Account: acc, Subject: []byte(reply)}) != isSystem {
			t.Errorf("%s: the response takes the wrong path", account)
		}
		// These paths skip the table of reserved subjects, so they must agree with it.
		if acc.isUnrestrictedSubject([]byte(reply)) == isSystem || acc.IsServerOnlySubject([]byte(reply)) {
			t.Errorf("%s: the table restricts the response in another way", account)
		}
	}
}
