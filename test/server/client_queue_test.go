package server_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Exactly one member of a group gets a message, and each gets its share; a
// plain subscription gets all. [P-17] [P-18]
func TestQueueGroup(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	const members, n = 4, 2000
	sender := harness.Connect(t, srv)
	plain := harness.Subscribe(t, sender, "work")
	var subs []*nats.Subscription
	var conns []*nats.Conn
	for range members {
		nc := harness.Connect(t, srv)
		conns, subs = append(conns, nc), append(subs, harness.QueueSubscribe(t, nc, "work", "q"))
	}
	for i := range n {
		if err := sender.Publish("work", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, sender)
	sum := 0
	for i, sub := range subs {
		harness.Flush(t, conns[i])
		got := pendingMessages(t, sub)
		sum += got
		// With uniformly random selection, a member's count is this far from 500 only once in 10^20 runs.
		if got < n/members/2 || got > n/members*2 {
			t.Errorf("member %d got %d of %d", i, got, n)
		}
	}
	if sum != n || pendingMessages(t, plain) != n {
		t.Errorf("the group got %d, the plain subscription %d, want %d each", sum, pendingMessages(t, plain), n)
	}
}

// Queue groups with different names are independent. Subscriptions with the same queue name form one group, even if
// they have different subject patterns. [P-17]
func TestQueueGroupsByName(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	const n = 600
	nc := harness.Connect(t, srv)
	same := []*nats.Subscription{
		harness.QueueSubscribe(t, nc, "foo.bar", "one"),
		harness.QueueSubscribe(t, nc, "foo.*", "one"),
		harness.QueueSubscribe(t, nc, "foo.>", "one"),
	}
	other := harness.QueueSubscribe(t, nc, "foo.bar", "two")
	for range n {
		if err := nc.Publish("foo.bar", nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, nc)
	sum := 0
	for _, sub := range same {
		got := pendingMessages(t, sub)
		sum += got
		if got < n/6 || got > n/3*2 {
			t.Errorf("the member on %q got %d of %d", sub.Subject, got, n)
		}
	}
	if sum != n || pendingMessages(t, other) != n {
		t.Errorf("group one got %d, group two %d, want %d each", sum, pendingMessages(t, other), n)
	}
}

// When a member leaves a queue group, the remaining members receive all messages.
func TestQueueMemberLeaves(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	sender := harness.Connect(t, srv)
	leaver := harness.Connect(t, srv)
	stayer := harness.Connect(t, srv)
	harness.QueueSubscribe(t, leaver, "work", "q")
	sub := harness.QueueSubscribe(t, stayer, "work", "q")
	leaver.Close()
	harness.WaitUntil(t, "the server has seen it go", func() bool { return len(harness.Connz(t, srv, "")) == 2 })
	for range 100 {
		if err := sender.Publish("work", nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, sender)
	harness.Flush(t, stayer)
	if got := pendingMessages(t, sub); got != 100 {
		t.Errorf("%d messages, want 100", got)
	}
}

// pendingMessages returns how many messages wait in a synchronous subscription.
func pendingMessages(t *testing.T, sub *nats.Subscription) int {
	t.Helper()
	n, _, err := sub.Pending()
	if err != nil {
		t.Fatal(err)
	}
	return n
}
