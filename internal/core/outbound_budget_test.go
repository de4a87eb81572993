package core

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/protocol"
)

const testLimit, testBudget = 64 << 20, 21 << 20

// limitMemory gives the process a memory limit for one test, at whose end all queues must have given everything back.
func limitMemory(t *testing.T) {
	memlimit.SizeBuffers(testLimit)
	listed := countQueuedPayloads()
	t.Cleanup(func() {
		memlimit.SizeBuffers(memlimit.None)
		if used, left := outboundBudget.Used(), countQueuedPayloads()-listed; used != 0 || left != 0 {
			t.Errorf("%d bytes are still charged, and %d payloads listed", used, left)
		}
	})
}

func countQueuedPayloads() int {
	queuedPayloads.mu.Lock()
	defer queuedPayloads.mu.Unlock()
	return len(queuedPayloads.byKey)
}

// joinStalled returns a subscriber that does not read.
func (b *bench) joinStalled(subject string) *benchConn {
	m := b.join(KindClient, "")
	m.sub(subject + " 1")
	m.sock.blockWritesAfter(0)
	return m
}

func (b *bench) closeAll() {
	for _, c := range b.broker.conns.Range {
		c.(*Conn).Close(protocol.WriteError)
	}
	b.awaitWrites()
}

// However many clients stop reading, their queues stay within the budget, and give it back when they are closed.
func TestSlowConsumersShareBudget(t *testing.T) {
	limitMemory(t)
	for _, c := range []struct{ clients, subjects, size int }{{1, 1, 3000}, {3, 1, 3000}, {400, 1, 3000}, {40, 40, 500_000}, {400, 4, 20_000}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			publisher, payload := b.join(KindClient, ""), strings.Repeat("x", c.size)
			var clients []*benchConn
			for i := range c.clients {
				clients = append(clients, b.joinStalled(fmt.Sprint(i%c.subjects)))
			}
			var published atomic.Bool
			b.group.Go("publisher", func() {
				defer published.Store(true)
				for i := 0; b.broker.slowConsumers[KindClient].Load() == 0; i++ {
					publisher.pub(fmt.Sprint(i%c.subjects), payload)
				}
			})
			peak := int64(0)
			for !published.Load() {
				synctest.Wait() // until the publisher is held up
				peak = max(peak, outboundBudget.Used())
				advanceClock(budgetPollInterval)
			}
			// The publisher overdraws the budget by one message, and each writer by the smallest chunk and its copy.
			if most := int64(testBudget + c.size*2 + blockBytes + c.clients*2*minChunkBytes); peak < testBudget/4 || peak > most {
				t.Errorf("%+v: a peak of %d bytes", c, peak)
			}
			if got := clients[0].closeReasonTextAfter(2 * stalledAfter); got != "Slow Consumer (Pending Bytes)" {
				t.Errorf("%+v: the first client is %s", c, got)
			}
			b.closeAll()
		})
	}
}

func (m *benchConn) closeReasonTextAfter(d time.Duration) string {
	advanceClock(d)
	if reason, isClosed := m.Closed(); isClosed {
		return reason.String()
	}
	return "open"
}

// A client that reads slowly gets a large message although others have used up the budget. They are closed instead.
func TestReaderIsNotClosedForOthers(t *testing.T) {
	limitMemory(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		payload := string(randomData[:1_000_000])
		internal := b.broker.NewPublisher(KindJetStream) // which cannot wait
		var stalled []*benchConn
		for outboundBudget.Free() > 0 {
			subject := fmt.Sprint(len(stalled))
			stalled = append(stalled, b.joinStalled(subject))
			internal.PublishInternal(stalled[0].Account(), []byte(subject), nil, nil, []byte(payload))
			internal.EndBatch()
		}
		reader := b.joinStalled("a")
		b.group.Go("reader", func() {
			for range 20 {
				time.Sleep(stalledAfter / 2)
				reader.sock.blockWritesAfter(blockBytes)
			}
		})
		publisher := b.join(KindClient, "")
		publisher.pub("a", payload)
		publisher.pub("a", payload)
		if got := reader.closeReasonTextAfter(20 * stalledAfter); got != "open" {
			t.Errorf("the reader is %s", got)
		}
		if got := stalled[0].closeReasonTextAfter(0); got != "Slow Consumer (Pending Bytes)" {
			t.Errorf("a stalled client is %s", got)
		}
		b.closeAll() // the watch may have ended before it has closed the last one
		if got := reader.takeReceived(); len(got) != 2 || got[0] != "1 a "+payload || got[1] != got[0] {
			t.Errorf("the reader has got %d messages, or other bytes", len(got))
		}
	})
}

// One client may take the whole budget, and is not closed for a pause while memory is free.
func TestPausedClientGetsWhatIsFree(t *testing.T) {
	limitMemory(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		paused, publisher := b.joinStalled("a"), b.join(KindClient, "")
		for range testBudget / 10 * 9 / 10_000 {
			publisher.pub("a", string(randomData[:10_000]))
		}
		if got := paused.closeReasonTextAfter(2 * stalledAfter); got != "open" {
			t.Errorf("the client is %s", got)
		}
		b.closeAll()
	})
}

// A sender that cannot wait does not overdraw the budget without bounds, even if the receiver counts as reading.
func TestLargeBacklogIsClosedAtCriticalOverdraft(t *testing.T) {
	limitMemory(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		slow, internal := b.joinStalled("a"), b.broker.NewPublisher(KindJetStream)
		for range (testBudget + testLimit/criticalDivisor + 1<<20) / 3000 {
			internal.PublishInternal(slow.Account(), []byte("a"), nil, nil, randomData[:3000])
			internal.EndBatch()
		}
		if _, isClosed := slow.Closed(); !isClosed {
			t.Errorf("the client is open with %d bytes", outboundBudget.Used())
		}
		b.closeAll()
	})
}

// A slow reader looks stalled until its TCP window opens. It is spared if closing larger backlogs frees enough.
func TestLargestBacklogIsClosedFirst(t *testing.T) {
	limitMemory(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		slow := b.joinStalled("slow")
		stalled := []*benchConn{b.joinStalled("0"), b.joinStalled("1"), b.joinStalled("2")}
		publisher := b.join(KindClient, "")
		publisher.pub("slow", string(randomData[:1_000_000]))
		for i := 0; b.broker.slowConsumers[KindClient].Load() == 0; i++ {
			publisher.pub(fmt.Sprint(i%len(stalled)), fmt.Sprint(i, string(randomData[:500_000])))
		}
		if got := slow.closeReasonTextAfter(2 * stalledAfter); got != "open" {
			t.Errorf("the client with the smallest backlog is %s", got)
		}
		b.closeAll()
	})
}
