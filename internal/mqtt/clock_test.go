package mqtt

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// A session's record was written by a server whose clock is off. [Q-54] [K-4]
func TestSessionExpiryDespiteClockSkew(t *testing.T) {
	for name, c := range map[string]struct {
		skew    time.Duration
		isSwept bool // this server has swept before the record was stored
		want    time.Duration
	}{
		"behind":           {-time.Hour, true, time.Minute},
		"ahead":            {time.Hour, true, time.Minute},
		"ahead, at start":  {time.Hour, false, time.Minute},
		"before the start": {-20 * time.Second, false, 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newSkewedServer(t, 0).account
				if c.isSwept {
					a.sessionEnds.finishSweep(mono.Now(), 1, nil)
				}
				time.Sleep(sweepInterval)
				s := &session{account: a, seq: 2, sessionRecord: sessionRecord{ID: "d", Midge: sessionExtension{Expiry: 60, Ended: time.Now().Add(c.skew)}}}
				a.sessionEnds.note(s)
				a.sessionEnds.finishSweep(mono.Now(), 2, map[string]*session{"d": s})
				time.Sleep(c.want - time.Second)
				if !s.isResumable() {
					t.Error("expired early")
				}
				time.Sleep(time.Second)
				if s.isResumable() {
					t.Error("has not expired")
				}
				a.sessionEnds.finishSweep(mono.Now(), 2, nil)
				a.sessionEnds.finishSweep(mono.Now(), 2, nil)
				if len(a.sessionEnds.byID) > 0 {
					t.Error("a removed session is remembered")
				}
			})
		})
	}
}

// A retained message from the time before the clock was set back does not suppress a will. [Q-69] [K-4]
func TestWillReplacesMessageFromTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, other := newSkewedServer(t, time.Hour).account, newSkewedServer(t, time.Hour).account.server
		ownEarlier, otherEarlier := a.server.newOwnerToken(), other.newOwnerToken()
		a.server.tokenClock, other.tokenClock = time.Now, time.Now
		w := willPublication{account: a, pendingWill: &pendingWill{token: a.server.newOwnerToken()}}
		time.Sleep(time.Second)
		for token, want := range map[string]bool{
			"": false, w.token: false, ownEarlier: false, otherEarlier: false, a.server.newOwnerToken(): true, other.newOwnerToken(): true,
		} {
			if got := w.isLaterConn(token); got != want {
				t.Errorf("%q is later than %q: %v", token, w.token, got)
			}
		}
	})
}
