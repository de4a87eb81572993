package core

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/protocol"
)

// announcer sends each change of interest on a link, and is that link's socket.
type announcer struct {
	link   *Conn
	writes []string
}

func (a *announcer) SubscriptionChanged(s *Subscription, delta int32) {
	a.link.SendInterest(s.Account(), fmt.Appendf(nil, "%s %d", s.Subject(), delta))
}

func (a *announcer) TryWrite(b []byte) (int, error) {
	text := string(b)
	if mu := &a.link.Account().interestMu; mu.TryLock() {
		mu.Unlock()
	} else {
		text += " under the lock"
	}
	a.writes = append(a.writes, text)
	return len(b), nil
}

// A change of interest is written before its call returns, but the account's other clients do not wait for the write.
func TestInterestIsWrittenAfterUnlock(t *testing.T) {
	b := newBench(t)
	a := &announcer{link: b.join(KindClient, "").Conn}
	a.link.tryWriter = a
	b.broker.AddSubscriptionObserver(a)
	m := b.join(KindClient, "")
	m.sub("a 1")
	m.sub("b 2")
	m.UnsubscribeSID([]byte("1"), 0)
	m.WithdrawSubscriptions()
	if got, want := fmt.Sprintf("%q", a.writes), `["a 1" "b 1" "a -1" "b -1"]`; got != want {
		t.Errorf("wrote %s, want %s", got, want)
	}
}

// subscriber handles SUB and UNSUB, and records its other operations among the writes of an announcer.
type subscriber struct {
	OpHandler
	conn *Conn
	log  *announcer
}

func (s *subscriber) HandleOp(op protocol.Op, p *protocol.Parser) error {
	switch op {
	case protocol.OpSub:
		return s.conn.Subscribe(p.Subject, nil, p.SID)
	case protocol.OpUnsub:
		s.conn.UnsubscribeSID(p.SID, 0)
	default:
		s.log.writes = append(s.log.writes, "other")
	}
	return nil
}

// Consecutive changes share a write, which precedes the client's next message or PING.
func TestConsecutiveInterestSharesAWrite(t *testing.T) {
	b := newBench(t)
	a := &announcer{link: b.join(KindClient, "").Conn}
	a.link.tryWriter = a
	b.broker.AddSubscriptionObserver(a)
	c := b.join(KindClient, "").Conn
	d := NewOpDispatcher(c, protocol.Client, &subscriber{conn: c, log: a})
	if _, _, err := d.Process([]byte("SUB a 1\r\nSUB b 2\r\nPUB s b 0\r\n\r\nUNSUB 1\r\nPING\r\nSUB b 3\r\nSUB b 4\r\nSU")); err != nil {
		t.Fatal(err)
	}
	c.removeAllSubscriptions()
	if got, want := fmt.Sprintf("%q", a.writes), `["a 1b 1" "other" "a -1" "other" "b 1b 1" "b -1b -1b -1"]`; got != want {
		t.Errorf("wrote %s, want %s", got, want)
	}
}
