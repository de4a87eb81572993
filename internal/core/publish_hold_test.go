package core

import (
	"testing"
	"testing/synctest"
	"time"
)

// A hold delays only the messages that it affects, and only for a limited time. [J-14]
func TestPublishHold(t *testing.T) {
	for kind, limit := range map[Kind]time.Duration{KindClient: maxHoldDelay, KindLeafHub: maxThrottleDelay, KindRoute: 0} {
		synctest.Test(t, func(t *testing.T) {
			p := new(Publisher)
			p.init(newBench(t).broker, new(Conn), kind)
			hold := func() chan struct{} {
				done := make(chan struct{})
				p.HoldPublishes(PublishHold{Affects: func(m *Msg) bool { return string(m.Subject) == "held" }, Done: done})
				return done
			}
			expectDelay := func(subject string, want time.Duration) {
				t.Helper()
				began := time.Now()
				p.AwaitHolds(&Msg{Subject: []byte(subject)})
				if got := time.Since(began); got != want {
					t.Errorf("%v: %s has waited for %v, want %v", kind, subject, got, want)
				}
			}
			close(hold())
			expectDelay("held", 0)
			hold()
			expectDelay("other", 0)
			expectDelay("held", limit)
			expectDelay("held", 0)
		})
	}
}
