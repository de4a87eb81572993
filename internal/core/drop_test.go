package core

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// dropCounts returns the account's counts of dropped messages, by reason.
func dropCounts(acc *Account) map[string]int64 {
	counts := make(map[string]int64)
	if l := acc.Drops(); l != nil {
		l.AddCountsTo(counts)
	}
	return counts
}

// Messages that are still queued when a connection closes count as dropped, under a reason derived from the close
// reason. Messages that were written do not count.
func TestUnsentMessagesAreCounted(t *testing.T) {
	for reason, want := range map[protocol.CloseReason]string{
		protocol.SlowConsumerPendingBytes: "slow_consumer", protocol.ReadError: "client_closed",
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			m, pub := b.join(KindClient, "A"), b.join(KindClient, "A")
			m.sub("a 1")
			for range 10 {
				pub.pub("a", "x")
			}
			b.awaitWrites()
			m.sock.blockWritesAfter(0)
			for range 7 {
				pub.pub("a", strings.Repeat("y", blockBytes/3))
			}
			synctest.Wait()
			m.Close(reason)
			b.awaitWrites()
			if got := dropCounts(m.Account()); !maps.Equal(got, map[string]int64{want: 7}) {
				t.Errorf("%s: lost %v, want 7", reason, got)
			}
		})
	}
}

// If the queue has several blocks, the messages in each block that was not completely written count as dropped.
func TestUnsentBlocksAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m := b.join(KindClient, "A")
		m.sock.blockWritesAfter(0)
		o := &m.outbound
		o.mu.Lock()
		for range 3000 {
			o.appendLocked(make([]byte, 100))
			o.sent.add(100)
		}
		o.mu.Unlock()
		m.flush(true, 0)
		synctest.Wait()
		m.sock.blockWritesAfter(blockBytes) // let the socket accept about one block
		synctest.Wait()
		m.Close(protocol.ReadError)
		b.awaitWrites()
		written := int64(len(m.sock.take()) / 100)
		if got := dropCounts(m.Account())["client_closed"]; got < 3000-written || got > 3000-written+blockBytes/100+1 {
			t.Errorf("%d messages are lost, %d of 3000 were written", got, written)
		}
	})
}

// A message counts as dropped if its subscription has just been closed or has reached its auto-unsubscribe maximum.
// Each case has its own drop reason.
func TestMessagesForEndedSubscriptions(t *testing.T) {
	b := newBench(t)
	m, pub := b.join(KindClient, "A"), b.join(KindClient, "A")
	m.sub("a 1")
	sub := m.Subscriptions()[0]
	sub.closed.Store(true) // as if closed just after a publisher matched it
	pub.pub("a", "x")
	sub.closed.Store(false)
	sub.max, sub.delivered = 1, 1
	pub.pub("a", "x")
	if got := dropCounts(m.Account()); !maps.Equal(got, map[string]int64{"subscription_closed": 1, "auto_unsubscribe": 1}) {
		t.Errorf("lost %v", got)
	}
}

// The server's own messages, such as events, do not count as dropped when they have no subscriber.
func TestServerEventsAreNotCountedAsDrops(t *testing.T) {
	b := newBench(t)
	acc := b.broker.Account("A")
	p := b.broker.NewPublisher(KindSystem)
	p.PublishToUserSubject(acc, []byte("event"), nil, nil, nil, nil)
	p.PublishInternal(acc, []byte("event"), nil, nil, nil)
	p.EndBatch()
	if acc.Drops() != nil {
		t.Errorf("lost %v", dropCounts(acc))
	}
}

// domainBorderPeer is the Peer of a leafnode connection to another JetStream domain.
type domainBorderPeer struct{ *fakePeer }

func (domainBorderPeer) LinkRules() *access.LinkRules {
	return &access.LinkRules{Send: []access.LinkRule{{Option: access.JetStreamDomain, Deny: []string{"$KV.>"}}}}
}

// [L-23]
func TestEachMessageOfABurstCountsAtADomainBorder(t *testing.T) {
	b := newBench(t)
	leaf, client := b.join(KindLeafHub, "A"), b.join(KindClient, "A")
	leaf.Conn.peer = domainBorderPeer{leaf.peer}
	leaf.SetSendPermissions(b.grant("A", access.Rules{PublishDeny: []string{"$KV.>"}}).Permissions)
	leaf.sub("$KV.> 1")
	const prefix, line = "PUB $KV.b.k ", "PUB $KV.b.k 0\r\n\r\n"
	p, parser := client.Publisher(), &protocol.Parser{MaxPayload: 1024}
	for input := []byte(strings.Repeat(line, 5)); len(input) > 0; {
		client.pubInBatch("$KV.b.k", "", "")
		p.StartBurst(&Msg{Account: client.Account(), Subject: []byte("$KV.b.k")}, []byte(prefix))
		input = input[len(line):]
		input = input[p.extendBurst(parser, input):]
		p.EndBatch()
	}
	if got := dropCounts(client.Account()); len(got) != 1 || got["jetstream_domain"] != 5 {
		t.Errorf("got %v, want 5 for jetstream_domain", got)
	}
}

// Another server's results and events are not drops if their subscriber has just left.
func TestForwardedServerEventsAreNoDrops(t *testing.T) {
	b := newBench(t)
	b.broker.Account("SYS").MarkSystem()
	route := b.join(KindRoute, "SYS")
	for _, subj := range []string{"$SYS.TRACE.SAMPLE", "$SYS.TRACE.WATCH.w", "$SYS.SERVER.N.STATSZ", "$SYS.ACCOUNT.A.CONNECT", "counted"} {
		route.pub(subj, "")
	}
	counts := make(map[string]int64)
	route.Account().Drops().AddCountsTo(counts)
	if counts["no_interest"] != 1 {
		t.Errorf("dropped %v, want one message", counts)
	}
}
