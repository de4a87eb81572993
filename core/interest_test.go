package core

import (
	"fmt"
	"testing"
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
