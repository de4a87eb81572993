package core

import (
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// A refused subscription is reported to the client and logged.
func TestRefusedSubscriptionIsLogged(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "", access.Rules{SubscribeAllow: []string{"a"}})
	for words, want := range map[string]string{
		"b 1":   `Subscription Violation - Subject "b", SID 1`,
		"b q 2": `Subscription Violation - Subject "b", Queue: "q", SID 2`,
	} {
		if err := m.trySub(words); err == nil || !b.log.Has(want) {
			t.Errorf("%s: got %v, and in the log there is no %s", words, err, want)
		}
	}
}

// The result of MayPublish is looked up again when the permissions change.
func TestRegrantForgetsWhatMayBePublished(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "", access.Rules{PublishAllow: []string{"a.>"}})
	p := m.Publisher()
	if !p.AdmitPublish([]byte("a.1")) || p.AdmitPublish([]byte("b")) {
		t.Error("the rules do not count")
	}
	m.Regrant(b.grant(GlobalAccount, access.Rules{PublishAllow: []string{"b"}}))
	if p.AdmitPublish([]byte("a.1")) || !p.AdmitPublish([]byte("b")) {
		t.Error("the old grant still counts")
	}
}

// A wildcard subscription that covers a denied subject is accepted, and its messages are filtered at delivery. The same
// applies to queue subscriptions. [P-19]
func TestDeniedSubjectsAreFiltered(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "", access.Rules{SubscribeDeny: []string{"a.secret", "b.*", "c qd"}})
	pub := b.join(KindClient, "")
	m.sub("> 1")
	m.sub("a.* q 2")
	m.sub("c 3")
	for subj, want := range map[string]bool{"a.secret": false, "b.x": false, "c": true, "a.open": true, "b.x.y": true} {
		if delivered := pub.pub(subj, "m"); delivered != want {
			t.Errorf("%s: delivered %v", subj, delivered)
		}
		got := m.takeReceived()
		if (len(got) > 0) != want {
			t.Errorf("%s: got %q", subj, got)
		}
	}
}
