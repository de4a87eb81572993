package core

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/protocol"
)

const readTestLimit, readTestBudget = 32 << 20, 21 << 19

// readBench has clients whose writes return when the server has read them.
type readBench struct {
	*bench
	serving sync.WaitGroup
	clients []net.Conn
	peers   []*fakePeer
}

func newReadBench(t *testing.T) *readBench {
	memlimit.SizeBuffers(readTestLimit)
	t.Cleanup(func() { memlimit.SizeBuffers(memlimit.None) })
	return &readBench{bench: newBench(t)}
}

func (b *readBench) connect() net.Conn {
	server, client := net.Pipe()
	peer := new(fakePeer)
	c := b.broker.NewConn(server, KindClient, peer)
	peer.OpDispatcher = NewOpDispatcher(c, protocol.Client, peer)
	c.SetInputLimits(16<<20, 4096)
	b.serving.Go(c.Serve)
	b.serving.Go(func() { io.Copy(io.Discard, client) })
	b.clients, b.peers = append(b.clients, client), append(b.peers, peer)
	return client
}

// finish closes the clients, and returns the number of their operations.
func (b *readBench) finish() (ops int) {
	for _, c := range b.clients {
		c.Close()
	}
	b.serving.Wait()
	b.awaitWrites()
	turns := len(smallTurns.holders) + len(largeTurns.holders)
	if used := readBudget.Used(); used != 0 || turns != 0 {
		b.t.Errorf("%d bytes and %d turns are not given back", used, turns)
	}
	for _, p := range b.peers {
		ops += p.ops
	}
	return ops
}

var largePublish = []byte("PUB a 1000000\r\n" + strings.Repeat("x", 1_000_000) + "\r\n")

// Publishers whose messages do not fit into memory together take turns, and none loses a message.
func TestLargePublishersTakeTurns(t *testing.T) {
	const publishers, messages = 40, 3
	b := newReadBench(t)
	var writing sync.WaitGroup
	var isExceeded atomic.Bool
	for range publishers {
		c := b.connect()
		writing.Go(func() {
			for range messages {
				c.Write(largePublish[:900_000])
				if readBudget.Used() > readTestBudget {
					isExceeded.Store(true)
				}
				c.Write(largePublish[900_000:])
			}
		})
	}
	writing.Wait()
	io.WriteString(b.connect(), "PUB a 10000000\r\n"+strings.Repeat("x", 10_000_000)+"\r\n") // larger than the budget
	if got := b.finish(); got != publishers*messages+1 || isExceeded.Load() {
		t.Errorf("%d messages have arrived; the budget was exceeded: %v", got, isExceeded.Load())
	}
}

// Publishers that stop within a message hold up no small message, and a large one only until they are closed.
func TestSilentPublishersMakeWay(t *testing.T) {
	b := newReadBench(t)
	for readBudget.Free() >= 4*int64(len(largePublish)) {
		b.connect().Write(largePublish[:900_000])
	}
	var otherQueues memlimit.Share
	otherQueues.Add(readTestLimit)
	io.WriteString(b.connect(), "PUB a 20000\r\n"+strings.Repeat("x", 20_000)+"\r\n")
	otherQueues.Close()
	if b.log.Has("stopped within a message") {
		t.Error("a publisher is closed although nobody waits")
	}
	b.connect().Write(largePublish)
	if got := b.finish(); got != 2 || !b.log.Has("stopped within a message") {
		t.Errorf("%d messages have arrived; the log: %s", got, b.log)
	}
}

func TestIdleClientsKeepFewReadBuffers(t *testing.T) {
	const clients, messages = 100, 300
	b := newReadBench(t)
	burst := strings.Repeat("PUB a 1000\r\n"+strings.Repeat("x", 1000)+"\r\n", messages)
	for range clients {
		c := b.connect()
		io.WriteString(c, burst)
		io.WriteString(c, "PING\r\n") // returns when the burst is done with
	}
	if used := readBudget.Used(); used > readTestBudget/8 {
		t.Errorf("idle clients keep %d bytes", used)
	}
	if got := b.finish(); got != clients*messages {
		t.Errorf("%d messages have arrived", got)
	}
}
