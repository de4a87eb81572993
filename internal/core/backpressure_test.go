package core

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// newSlowConsumer returns a client that subscribes to "a" and reads nothing. Its max_pending is max bytes, and its
// queue is already 75 % full.
func newSlowConsumer(b *bench, max int64) *benchConn {
	m := b.join(KindClient, "")
	m.SetLimits(max, 10*time.Second, 0)
	m.sub("a 1")
	m.sock.blockWritesAfter(0)
	filler := b.join(KindSystem, "")
	filler.pub("a", strings.Repeat("x", int(max)/4*3))
	return m
}

// A burst of large messages is held back as much as the same bytes in small ones. [P-24]
func TestStallFollowsMessageSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := newSlowConsumer(b, 64*maxReadBuffer)
		began := time.Now()
		b.join(KindClient, "").pub("a", strings.Repeat("x", 7*maxReadBuffer))
		if d := time.Since(began); d != 7*stallBudget {
			t.Errorf("the message waited %v", d)
		}
		consumer.sock.release()
		b.awaitWrites()
	})
}

// A client that publishes to a subscriber above 75 % of max_pending is stalled briefly for each message, and for at
// most ten milliseconds per batch. Its messages to other subscribers are flushed meanwhile. [P-24]
func TestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := newSlowConsumer(b, 100_000)
		other := b.join(KindClient, "")
		other.sub("a 2")
		pub := b.join(KindClient, "")
		began := time.Now()
		pub.pubInBatch("a", "", "1")
		if d := time.Since(began); d != stallShort {
			t.Errorf("the first message waited %v", d)
		}
		for range 20 {
			pub.pubInBatch("a", "", "2")
		}
		if d := time.Since(began); d != stallBudget {
			t.Errorf("a batch waited %v", d)
		}
		pub.Publisher().EndBatch()
		pub.pub("a", "3")
		if d := time.Since(began); d != stallBudget+stallShort {
			t.Errorf("the next batch waited %v more", d-stallBudget)
		}
		if n := consumer.Stats().Stalls; n != 6 || b.broker.Totals().Stalls != n {
			t.Errorf("%d stalls of the consumer, %d of the server", n, b.broker.Totals().Stalls)
		}
		consumer.sock.release()
		if n := len(other.takeReceived()); n != 22 {
			t.Errorf("the other consumer got %d", n)
		}
		if n := len(consumer.takeReceived()); n != 23 {
			t.Errorf("the slow consumer got %d", n)
		}
		began = time.Now()
		pub.pub("a", "4")
		if d := time.Since(began); d != 0 {
			t.Errorf("after the consumer has caught up a message waited %v", d)
		}
		consumer.expectReceived("1 a 4")
	})
}

// A publisher with a single receiver pauses when that receiver's backlog is large. It does not pause for a receiver
// that reads nothing at all.
func TestPublisherKeepsPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := b.join(KindClient, "")
		consumer.SetLimits(64<<20, 10*time.Second, 0)
		consumer.sub("a 1")
		consumer.sock.blockWritesAfter(0)
		pub := b.join(KindClient, "")
		wait := func() time.Duration {
			synctest.Wait()
			began := time.Now()
			pub.pub("a", strings.Repeat("x", 32<<10))
			return time.Since(began)
		}
		for range 3 * maxBacklog / (32 << 10) {
			if d := wait(); d != 0 {
				t.Fatalf("waited %v for a consumer that reads nothing", d)
			}
		}
		consumer.sock.blockWritesAfter(maxBacklog)
		if first, second := wait(), wait(); first != maxBacklogPause || second != 0 {
			t.Errorf("waited %v for a consumer that has read something, then %v", first, second)
		}
		consumer.sock.blockWritesAfter(maxBacklog / 4)
		b.group.Go("read", func() {
			advanceClock(time.Millisecond)
			consumer.sock.release()
		})
		if d := wait(); d != time.Millisecond {
			t.Errorf("waited %v for a consumer that reads all after a millisecond", d)
		}
	})
}

// A stall ends as soon as the subscriber reads, without waiting for the full stall time.
func TestStallEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := newSlowConsumer(b, 100_000)
		pub := b.join(KindClient, "")
		b.group.Go("read", func() {
			advanceClock(time.Millisecond)
			consumer.sock.release()
		})
		began := time.Now()
		pub.pub("a", "1")
		if d := time.Since(began); d != time.Millisecond {
			t.Errorf("waited %v", d)
		}
		consumer.takeReceived()
	})
}

// Only clients are stalled, and a client is never stalled by its own backlog.
func TestStallClientsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := newSlowConsumer(b, 100_000)
		began := time.Now()
		for _, k := range []Kind{KindRoute, KindGateway, KindLeafHub, KindLeafSpoke, KindSystem, KindJetStream, KindAccount} {
			b.join(k, "").pub("a", "1")
		}
		consumer.pub("a", "1")
		if d := time.Since(began); d != 0 {
			t.Errorf("waited %v", d)
		}
		consumer.Close(protocol.WriteError)
		b.awaitWrites()
	})
}

// With stalling disabled, a message is dropped only for the slow consumer. The dropped message does not count towards
// its auto-unsubscribe maximum. [P-14]
func TestNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.broker.SetNoStall(true)
		consumer := newSlowConsumer(b, 100_000)
		consumer.UnsubscribeSID([]byte("1"), 2)
		pub := b.join(KindClient, "")
		pub.sub("a 2")
		began := time.Now()
		pub.pub("a", "dropped")
		if d := time.Since(began); d != 0 {
			t.Errorf("waited %v", d)
		}
		consumer.sock.release()
		pub.expectReceived("2 a dropped")
		pub.pub("a", "kept")
		if got := consumer.takeReceived(); len(got) != 2 || got[1] != "1 a kept" {
			t.Errorf("got %.40q", got)
		}
	})
}

// Several publishers that are stalled by the same subscriber do not together exceed its auto-unsubscribe maximum.
// [P-14]
func TestStallRespectsAutoUnsubscribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := newSlowConsumer(b, 100_000)
		consumer.UnsubscribeSID([]byte("1"), 2) // the message that filled the queue counts as the first
		for range 3 {
			pub := b.join(KindClient, "")
			b.group.Go("publish", func() { pub.pub("a", "x") })
		}
		advanceClock(stallBudget)
		consumer.sock.release()
		if got := consumer.takeReceived(); len(got) != 2 {
			t.Errorf("got %d messages, want 2", len(got))
		}
	})
}

// A client that exceeds max_pending is closed as a slow consumer. Nothing more is written to it, not even the queued
// data. Other clients are not affected. [P-24]
func TestSlowConsumerPendingBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		consumer := newSlowConsumer(b, 100_000)
		other, pub := b.join(KindClient, ""), b.join(KindClient, "")
		other.sub("a 2")
		for range 100 {
			pub.pub("a", strings.Repeat("x", 1000))
		}
		if got := consumer.closeReasonText(); got != "Slow Consumer (Pending Bytes)" {
			t.Errorf("the consumer: %s", got)
		}
		if wrote := consumer.sock.take(); len(wrote) != 0 {
			t.Errorf("it was sent %.60q", wrote)
		}
		if !consumer.sock.isClosed() || consumer.Stats().Pending != 0 {
			t.Errorf("its socket is closed: %v, %d bytes pending", consumer.sock.isClosed(), consumer.Stats().Pending)
		}
		if n := len(other.takeReceived()); n != 100 || other.closeReasonText() != "open" {
			t.Errorf("the other consumer got %d and is %s", n, other.closeReasonText())
		}
		if n := b.broker.Totals().SlowConsumers[KindClient]; n != 1 {
			t.Errorf("%d slow consumers are counted", n)
		}
		if !b.log.Has("Slow Consumer Detected") {
			t.Error("the log does not tell")
		}
	})
}

// A link that reaches max_pending keeps its queue, and publishing clients wait for it, so that messages are not lost
// when the other server is briefly busy. The link is closed only if senders that are never stalled fill its queue far
// above the limit.
func TestLinkIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		link := b.join(KindRoute, "")
		link.ConfigureAsLink(protocol.AppendRouteMsg, true, true)
		link.SetLimits(100_000, 10*time.Second, 0)
		if err := link.AddInterest(link.Account(), []byte("a"), nil, nil, []byte("a"), 1); err != nil {
			t.Fatal(err)
		}
		link.sock.blockWritesAfter(0)
		others, size := b.join(KindSystem, ""), strings.Repeat("x", 1000)
		for range 110 {
			others.pub("a", size)
		}
		began := time.Now()
		b.group.Go("read", func() {
			advanceClock(300 * time.Millisecond)
			link.sock.release()
		})
		b.join(KindClient, "").pub("a", size)
		if d := time.Since(began); d != 300*time.Millisecond {
			t.Errorf("the client waited %v for the link, want until it reads", d)
		}
		b.awaitWrites()
		if n := strings.Count(string(link.sock.take()), "RMSG"); n != 111 || link.closeReasonText() != "open" {
			t.Errorf("the link got %d messages and is %s", n, link.closeReasonText())
		}
		link.sock.blockWritesAfter(0)
		for range 1000 {
			others.pub("a", size)
		}
		if got := link.closeReasonText(); got != "Slow Consumer (Pending Bytes)" {
			t.Errorf("far behind the link is %s", got)
		}
	})
}

// Several publishers may detect the same slow consumer at once. It is counted and logged only once, and is closed with
// the first reason given. [P-24]
func TestSlowConsumerCountsOnce(t *testing.T) {
	b := newBench(t)
	consumer := b.join(KindClient, "")
	var producers sync.WaitGroup
	b.log.OnLine = func(line string) {
		if strings.Contains(line, "Slow Consumer") && b.log.Has("Slow Consumer") {
			t.Error("told twice")
		}
	}
	for range 8 {
		producers.Go(func() { consumer.closeSlowConsumer(protocol.SlowConsumerPendingBytes) })
	}
	producers.Wait()
	if got := consumer.closeReasonText(); got != "Slow Consumer (Pending Bytes)" {
		t.Errorf("it is %s", got)
	}
	if n := b.broker.Totals().SlowConsumers[KindClient]; n != 1 {
		t.Errorf("%d slow consumers are counted", n)
	}
	if n := consumer.Account().SlowConsumers(); n != 1 {
		t.Errorf("%d slow consumers are counted in the account", n)
	}
}

// Protocol responses count towards max_pending like messages, so a peer that sends PINGs and never reads becomes a slow
// consumer. [P-24]
func TestSlowConsumerOfResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m := b.join(KindClient, "")
		m.SetLimits(10_000, 10*time.Second, 0)
		m.sock.blockWritesAfter(0)
		for range 3000 {
			m.Reply([]byte("PONG\r\n"))
			synctest.Wait()
			if p := m.Stats().Pending; p > 11_000 {
				t.Fatalf("%d bytes wait for it", p)
			}
		}
		m.Publisher().EndBatch()
		if got := m.closeReasonText(); got != "Slow Consumer (Pending Bytes)" {
			t.Errorf("it is %s", got)
		}
	})
}

// A write that takes longer than the deadline ends the connection. [P-24]
func TestSlowConsumerWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m := b.join(KindClient, "")
		m.SetLimits(1<<20, 3*time.Second, 0)
		m.sub("a 1")
		m.sock.blockWritesAfter(5)
		began := time.Now()
		b.join(KindClient, "").pub("a", "x")
		if got := m.closeReasonText(); got != "Slow Consumer (Write Deadline)" || time.Since(began) != 3*time.Second {
			t.Errorf("after %v it is %s", time.Since(began), got)
		}
	})
}

// resumableSocket is a fake socket on which a partial write can be resumed.
type resumableSocket struct{ *fakeSocket }

// TryWrite writes nothing, so that all data goes through the blocking Write.
func (resumableSocket) TryWrite([]byte) (int, error) { return 0, nil }

// A connection that retries writes stays open as long as its peer reads something before each deadline. The peer
// receives each byte exactly once. [client.md 8]
func TestRetriedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m := b.join(KindClient, "")
		m.SetLimits(1<<20, 3*time.Second, 0)
		m.SetTransport(resumableSocket{m.sock})
		m.SetRetryWrites(true)
		m.sub("a 1")
		m.sock.blockWritesAfter(0)
		began := time.Now()
		b.join(KindClient, "").pub("a", "slowly")
		for _, pause := range []time.Duration{2 * time.Second, 2 * time.Second, 3 * time.Second} {
			advanceClock(pause) // not to a deadline, at which the read could count before it or after it
			m.sock.blockWritesAfter(4)
		}
		if got := m.closeReasonText(); got != "Slow Consumer (Write Deadline)" || time.Since(began) != 12*time.Second {
			t.Errorf("after %v it is %s", time.Since(began), got)
		}
		if got := string(m.sock.written); got != "MSG a 1 6\r\ns" {
			t.Errorf("it got %q", got)
		}
	})
}

// drainingSocket is a fake socket whose peer reads too slowly for the kernel to wake a blocked write.
type drainingSocket struct {
	*fakeSocket
	freed []int // the bytes for which each TryWrite finds room
	taken []byte
}

func (s *drainingSocket) TryWrite(b []byte) (int, error) {
	n := min(len(b), s.freed[0])
	s.freed = s.freed[1:]
	s.taken = append(s.taken, b[:n]...)
	return n, nil
}

// A peer that has made room by the deadline is not closed, even if the blocked write has not noticed. [client.md 8]
func TestWriteIsTriedAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m := b.join(KindClient, "")
		m.SetLimits(1<<20, 3*time.Second, 0)
		socket := &drainingSocket{fakeSocket: m.sock, freed: []int{0, 4, 100, 0, 0}}
		m.SetTransport(socket)
		m.SetRetryWrites(true)
		m.sub("a 1")
		m.sock.blockWritesAfter(0)
		publisher := b.join(KindClient, "")
		publisher.pub("a", "slowly")
		advanceClock(7 * time.Second)
		began := time.Now()
		publisher.pub("a", "never")
		if got := m.closeReasonText(); got != "Slow Consumer (Write Deadline)" || time.Since(began) != 3*time.Second {
			t.Errorf("%v after it has stopped reading, it is %s", time.Since(began), got)
		}
		if got := string(socket.taken); got != "MSG a 1 6\r\nslowly\r\n" {
			t.Errorf("it got %q", got)
		}
	})
}

// A socket that breaks is closed as a write error.
func TestWriteError(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	m.sub("a 1")
	m.sock.failWrites(errors.New("connection reset by peer"))
	pub := b.join(KindClient, "")
	pub.pub("a", "x")
	if got := m.closeReasonText(); got != "Write Error" {
		t.Errorf("it is %s", got)
	}
	if pub.pub("a", "x") {
		t.Error("delivered to a closed connection")
	}
}
