package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// While JetStream is away, a removal with a long client ID waits only in a short queue.
func TestWaitingRemovalsOfLongIDsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, long := newSkewedServer(t, 0).account, strings.Repeat("x", maxShortIDBytes+1)
		waits := func(clientID string) bool {
			a.discarded[clientID] = cleanConnect{token: a.server.newOwnerToken()}
			_ = a.removeDiscardedSession(clientID, a.discarded[clientID])
			return a.discarded[clientID].token != ""
		}
		if !waits(long) {
			t.Error("a long ID does not wait in an empty queue")
		}
		for i := range maxDiscardedWithLongID {
			a.discarded[fmt.Sprint(i)] = cleanConnect{token: "token"}
		}
		if waits(long) || !waits("short") {
			t.Error("in a long queue, only a short ID may wait")
		}
	})
}
