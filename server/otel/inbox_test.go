package otel

import (
	"testing"

	"github.com/midge-nats/midge/trace"
)

// Items count against their account's share of the sender's queue until their spans are queued. Otherwise an account
// could take its share a second time while the spans are built, and leave no space for the others. [O-36]
func TestTakenItemsStayPending(t *testing.T) {
	b := newInbox()
	for _, account := range []string{"A", "A", "B"} {
		if !b.add(inboxItem{lifecycleEvent: &trace.Life{Account: account}}) {
			t.Fatal("the inbox is full")
		}
	}
	expect := func(wantOwn, wantAll int) {
		t.Helper()
		own, all := -1, -1
		b.hasSpace("A", func(_ string, accountPending, totalPending int) bool {
			own, all = accountPending, totalPending
			return true
		})
		if own != wantOwn || all != wantAll {
			t.Errorf("%d items of A and %d in all are pending, want %d and %d", own, all, wantOwn, wantAll)
		}
	}
	b.takeAll(nil)
	expect(2, 3)
	b.decrementPending("A")
	expect(1, 2)
	b.decrementPending("A")
	b.decrementPending("B")
	expect(0, 0)
}
