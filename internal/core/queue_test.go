package core

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// publishAndCount publishes n messages and returns how many each subscription received, keyed by "member index:sid".
func publishAndCount(b *bench, pub *benchConn, n int, members ...*benchConn) map[string]int {
	b.t.Helper()
	for range n {
		pub.pubInBatch("a", "", "")
	}
	pub.Publisher().EndBatch()
	counts := make(map[string]int)
	for i, m := range members {
		for _, line := range m.takeReceived() {
			sid, _, _ := strings.Cut(line, " ")
			counts[fmt.Sprintf("%d:%s", i, sid)]++
		}
	}
	return counts
}

// isFairShare reports whether n is within five standard deviations of the expected share of total. A fair distribution
// fails this check about once in two million runs.
func isFairShare(n, total int, share float64) bool {
	mean := float64(total) * share
	return math.Abs(float64(n)-mean) < 5*math.Sqrt(mean*(1-share))
}

// A queue group is identified by its name alone. Members with different subjects share the messages, each subscription
// gets its share, and a second group gets its own copy of each message. [P-17] [P-18]
func TestQueueGroupIsIdentifiedByName(t *testing.T) {
	const total = 3000
	b := newBench(t)
	pub := b.join(KindClient, "")
	one := b.join(KindClient, "")
	two := b.join(KindClient, "")
	one.sub("a q 1")
	one.sub("* q 2")
	two.sub("> q 3")
	two.sub("a other 4")
	two.sub("a.b q 5") // does not match
	counts := publishAndCount(b, pub, total, one, two)
	if counts["1:4"] != total || counts["1:5"] != 0 {
		t.Errorf("the other group got %d of %d, a pattern that does not match %d", counts["1:4"], total, counts["1:5"])
	}
	sum := 0
	for _, who := range []string{"0:1", "0:2", "1:3"} {
		sum += counts[who]
		if !isFairShare(counts[who], total, 1.0/3) {
			t.Errorf("member %s got %d of %d", who, counts[who], total)
		}
	}
	if sum != total {
		t.Errorf("the group got %d messages for %d", sum, total)
	}
}

// Queue names are case-sensitive and wildcards mean nothing in them.
func TestQueueNamesAreLiteral(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	m.sub("a q 1")
	m.sub("a Q 2")
	m.sub("a > 3")
	m.pub("a", "x")
	if got := m.takeReceived(); len(got) != 3 {
		t.Errorf("three groups got %q", got)
	}
}

// A queue member that cannot accept the message is skipped. That includes the publisher itself with echo disabled, a
// member that is denied the subject, and a closed connection. [P-16]
func TestQueuePassesFailingMembersOver(t *testing.T) {
	const total = 200
	b := newBench(t)
	pub := b.join(KindClient, "")
	pub.SetDeliveryOptions(true, false)
	denied := b.join(KindClient, "", access.Rules{SubscribeDeny: []string{"a"}})
	gone, good := b.join(KindClient, ""), b.join(KindClient, "")
	for _, m := range []*benchConn{pub, denied, gone, good} {
		m.sub("> q 1")
	}
	gone.outbound.mu.Lock()
	gone.outbound.flags |= outClosed
	gone.outbound.mu.Unlock()
	counts := publishAndCount(b, pub, total, pub, denied, gone, good)
	if counts["3:1"] != total || len(counts) != 1 {
		t.Errorf("of %d messages the members got %v", total, counts)
	}
	good.AbortHandshake(0)
	if pub.pub("a", "x") {
		t.Error("delivered although no member can take it")
	}
}

// A message from a link goes only to the queue groups that it names. If it names none, it goes only to plain
// subscriptions. [P-17]
func TestQueuesNamedByLink(t *testing.T) {
	b := newBench(t)
	link, m := b.join(KindRoute, ""), b.join(KindClient, "")
	m.sub("a 1")
	m.sub("a q 2")
	m.sub("a r 3")
	send := func(queues ...[]byte) {
		p := link.Publisher()
		msg := p.PushFrame()
		msg.Account = link.Account()
		msg.Subject = []byte("a")
		msg.Wire = []byte("x\r\n")
		msg.SizeText = []byte("1")
		msg.Queues, msg.QueuesOnly = queues, true
		p.Publish(msg)
		p.PopFrame()
		p.EndBatch()
	}
	send()
	m.expectReceived("1 a x")
	send([]byte("r"), []byte("nobody"))
	m.expectReceived("1 a x", "3 a x")
}

// A publisher may match the first remote member of an account before that member is counted. The link must not get the
// message in the format for clients, because the other server would close the link.
func TestFirstRemoteMemberJoinsDuringPublish(t *testing.T) {
	b := newBench(t)
	account, pub := b.broker.Account("A"), b.join(KindClient, "A")
	link := b.addRouteWithInterest("A", "other", true)
	if err := link.AddInterest(account, []byte("a"), []byte("q"), nil, []byte("a q"), 1); err != nil {
		t.Fatal(err)
	}
	account.remoteQueueMembers.Store(0)
	pub.pub("a", "x")
	b.awaitWrites()
	if got, want := string(link.sock.take()), "RMSG A a | q 1\r\nx\r\n"; got != want {
		t.Errorf("the link got %q, want %q", got, want)
	}
}
