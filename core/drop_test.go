package core

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/protocol"
)

// lost returns an account's ledger.
func lost(acc *Account) map[string]int64 {
	counts := make(map[string]int64)
	if l := acc.Drops(); l != nil {
		l.AddCountsTo(counts)
	}
	return counts
}

// What a connection had not got when it ended is counted, for the reason of its end, and
// nothing of what was written.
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
			b.settle()
			m.sock.hold(0)
			for range 7 {
				pub.pub("a", strings.Repeat("y", blockBytes/3))
			}
			synctest.Wait()
			m.Close(reason)
			b.settle()
			if got := lost(m.Account()); !maps.Equal(got, map[string]int64{want: 7}) {
				t.Errorf("%s: lost %v, want 7", reason, got)
			}
		})
	}
}

// Of many blocks those count that were not written to their end.
func TestUnsentBlocksAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m := b.join(KindClient, "A")
		m.sock.hold(0)
		o := &m.outbound
		o.mu.Lock()
		for range 3000 {
			o.appendLocked(make([]byte, 100))
			o.sent.add(100)
		}
		o.mu.Unlock()
		m.flush(true, 0)
		synctest.Wait()
		m.sock.hold(blockBytes) // the first block, to its end or nearly
		synctest.Wait()
		m.Close(protocol.ReadError)
		b.settle()
		written := int64(len(m.sock.take()) / 100)
		if got := lost(m.Account())["client_closed"]; got < 3000-written || got > 3000-written+blockBytes/100+1 {
			t.Errorf("%d messages are lost, %d of 3000 were written", got, written)
		}
	})
}

// A subscription that has just ended is a reason, and so is one that is full.
func TestMessagesForEndedSubscriptions(t *testing.T) {
	b := newBench(t)
	m, pub := b.join(KindClient, "A"), b.join(KindClient, "A")
	m.sub("a 1")
	sub := m.Subscriptions()[0]
	sub.closed.Store(true) // as seen by a publisher that found it before
	pub.pub("a", "x")
	sub.closed.Store(false)
	sub.max, sub.delivered = 1, 1
	pub.pub("a", "x")
	if got := lost(m.Account()); !maps.Equal(got, map[string]int64{"subscription_closed": 1, "auto_unsubscribe": 1}) {
		t.Errorf("lost %v", got)
	}
}

// What the server itself says is for those who listen.
func TestEventsAreNoLoss(t *testing.T) {
	b := newBench(t)
	acc := b.broker.Account("A")
	p := b.broker.NewPublisher(KindSystem)
	p.PublishToUserSubject(acc, []byte("event"), nil, nil, nil, nil)
	p.PublishInternal(acc, []byte("event"), nil, nil, nil)
	p.EndBatch()
	if acc.Drops() != nil {
		t.Errorf("lost %v", lost(acc))
	}
}
