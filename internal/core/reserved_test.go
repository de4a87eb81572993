package core

import (
	"slices"
	"testing"
)

// A message that the server itself publishes reaches only the reserved subjects that its PublishIntent allows, even if
// the subject has a gateway reply prefix. [P-31]
func TestOwnMessagesReachByIntent(t *testing.T) {
	all := []PublishIntent{IntentUserSubject, IntentFlowControl, IntentSourcing, IntentServer}
	server := []PublishIntent{IntentServer}
	for _, c := range []struct {
		subject string
		system  bool
		want    []PublishIntent
	}{
		{"orders.new", false, all},
		{"_INBOX.a.b", false, all},
		{"$KV.bucket.key", false, all},
		{"$JS.EVENT.ADVISORY.API", false, all},
		{"$JS.M.abc", false, all},
		{"$JSC.R.abc", false, all},
		{"$JS.hub.API.$KV.bucket.key", false, all},
		{"$SYS.SERVER.x.STATSZ", false, all},
		{"$SYS._INBOX.abc.1", true, all},
		{"$JS.API.INFO", false, server},
		{"$JS.API.STREAM.DELETE.S", false, server},
		{"$JS.hub.API.STREAM.PURGE.S", false, server},
		{"$JS.API.CONSUMER.MSG.NEXT.S.C", false, server},
		{"$JS.API.DIRECT.GET.S", false, server},
		{"$JS.API.DIRECT.GET.S.CONSUMER.CREATE.T", false, server},
		{"$JS.ACK.S.C.1.1.1.1.0", false, server},
		{"$JS.SNAPSHOT.RESTORE.S.abc", false, server},
		{"$SYS.REQ.USER.INFO", false, server},
		{"$SYS.REQ.USER.AUTH", false, nil}, // the account has no callout
		{"$SYS.REQ.SERVER.x.RELOAD", true, server},
		{"$SYS.ACCOUNT.A.CLAIMS.UPDATE", true, server},
		{"$SYS.DEBUG.SUBSCRIBERS", true, server},
		{"$SYS.SERVER.x.SHUTDOWN", true, server},
		{"$SYS._STREAMS.x.CALL", true, server},
		{"$JS.API.CONSUMER.CREATE.S", false, []PublishIntent{IntentSourcing, IntentServer}},
		{"$JS.hub.API.CONSUMER.RESET.S.C", false, []PublishIntent{IntentSourcing, IntentServer}},
		{"$JS.FC.S.C.abcd", false, []PublishIntent{IntentFlowControl, IntentServer}},
		{"$JS.SNAPSHOT.ACK.S.x.1.1", false, []PublishIntent{IntentFlowControl, IntentServer}},
	} {
		b := newBench(t)
		acc, p := b.broker.Account("A"), b.broker.NewPublisher(KindJetStream)
		if c.system {
			acc.MarkSystem()
		}
		arrived := false
		if _, err := acc.AddHandler(c.subject, "", func(*Publisher, *Subscription, *Msg) bool { arrived = true; return true }); err != nil {
			t.Fatal(err)
		}
		var got []PublishIntent
		for _, intent := range all {
			arrived = false
			p.PublishWithIntent(intent, acc, []byte(c.subject), nil, nil, nil)
			if arrived {
				got = append(got, intent)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s is reached by %v, want %v", c.subject, got, c.want)
		}
		if n := dropCounts(acc)["publish_denied"]; int(n) != len(all)-len(c.want) {
			t.Errorf("%s: %d messages are counted as denied", c.subject, n)
		}
		const gateway = "_GR_.cccccc.ssssss."
		if acc.classifySubject([]byte(gateway+gateway+c.subject)) != acc.classifySubject([]byte(c.subject)) {
			t.Errorf("%s has another class as the reply of a gateway", c.subject)
		}
	}
}

// Replication messages are accepted only from routes and gateways. Server events are accepted from any link, but not
// from clients. [P-32]
func TestServerTrafficBySender(t *testing.T) {
	links := []Kind{KindRoute, KindGateway, KindLeafHub, KindLeafSpoke}
	for subject, want := range map[string][]Kind{
		"$SYS._STREAMS.x.CALL":        {KindRoute, KindGateway},
		"$SYS.SERVER.x.STATSZ":        links,
		"$SYS.SERVER.ACCOUNT.A.CONNS": links,
		"$SYS._INBOX.x.CONNS":         links,
		"$SYS.LATENCY.M2.x":           links,
		"$SYS.REQ.SERVER.PING":        append([]Kind{KindClient}, links...),
	} {
		b := newBench(t)
		acc := b.broker.Account("SYS")
		acc.MarkSystem()
		var got []Kind
		if _, err := acc.AddHandler(subject, "", func(_ *Publisher, _ *Subscription, m *Msg) bool { got = append(got, m.From); return true }); err != nil {
			t.Fatal(err)
		}
		for _, kind := range append([]Kind{KindClient}, links...) {
			b.join(kind, "SYS").pub(subject, "")
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s is taken from %v, want %v", subject, got, want)
		}
	}
}
