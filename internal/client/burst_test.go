package client_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// subscriberScripts holds the opening operations of each subscriber in TestBurstsAreInvisible.
var subscriberScripts = []string{
	headersConnect + "SUB a 1|SUB b 2|SUB b.> 3|",
	plainConnect + "SUB a 1|SUB a.b 2|",       // takes no headers
	headersConnect + "SUB a 1|UNSUB 1 7|",     // unsubscribes after seven messages
	headersConnect + "SUB b 1|SUB b 2|",       // gets each message twice
	headersConnect + "SUB b.* g 1|SUB b.* 2|", // a queue group of one
}

// importerScripts holds the opening operations of each subscriber in the importing account. That account imports a as
// far.a, and b and b.> unchanged.
var importerScripts = []string{
	headersConnect + "SUB far.> 1|SUB b 2|SUB b.c 3|",
	headersConnect + "SUB far.* 1|SUB far.a 2|UNSUB 2 5|",
	plainConnect + "SUB far.a 1|SUB b.> h 2|",
}

// newImportingAccount creates the importing account, with its stream imports from the global account.
func newImportingAccount(t *testing.T, b *testServer) *core.Account {
	t.Helper()
	from, acc := b.broker.Account(core.GlobalAccount), b.broker.Account("IMP")
	var list []*core.StreamImport
	for _, s := range [][2]string{{"a", "far.a"}, {"b", ""}, {"b.>", ""}, {"end", ""}} {
		im, err := core.NewStreamImport(from, s[0], s[1], false)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, im)
	}
	acc.SetStreamImports(list)
	return acc
}

// Consecutive messages to one subject are delivered together, as a burst. Clients cannot observe this: they receive the
// same bytes whether the server reads the publisher's operations all at once or one at a time.
func TestBurstsAreInvisible(t *testing.T) {
	for seed, end := testutil.SeedRange(20); seed < end; seed++ {
		script := randomOps(rand.New(rand.NewPCG(seed, 0)))
		together, apart := publishAndCollect(t, []string{strings.Join(script, "")}), publishAndCollect(t, script)
		for i := range together {
			if together[i] != apart[i] {
				t.Fatalf("seed %d: %q\nhears %q\nand   %q", seed, strings.Join(script, ""), together[i], apart[i])
			}
		}
	}
}

// randomOps returns random operations for a client to send. Most are publishes to the same subject as the previous
// one.
func randomOps(r *rand.Rand) (ops []string) {
	subject, verb := "a", 0
	for range 300 {
		if r.IntN(8) == 0 {
			subject, verb = []string{"a", "a", "b", "b.c", "a.b", "nobody"}[r.IntN(6)], r.IntN(5)
		}
		payload := strings.Repeat("x", r.IntN(40))
		if r.IntN(50) == 0 {
			payload = strings.Repeat("y", r.IntN(70_000))
		}
		switch {
		case r.IntN(30) == 0:
			ops = append(ops, []string{"PING|", "SUB a 8|", "UNSUB 8|", "UNSUB 8 3|", "PUB $GR.x 0||"}[r.IntN(5)])
		case verb == 0:
			ops = append(ops, fmt.Sprintf("HPUB %s 12 %d|NATS/1.0||%s|", subject, 12+len(payload), payload))
		case r.IntN(20) == 0:
			ops = append(ops, fmt.Sprintf("PUB %s r %d|%s|", subject, len(payload), payload))
		default:
			ops = append(ops, fmt.Sprintf("PUB %s %03d|%s|", subject, len(payload), payload))
		}
	}
	for i := range ops {
		ops[i] = crlf(ops[i])
	}
	return ops
}

// publishAndCollect sends each of parts from a publisher in a separate write. It returns the bytes that each subscriber
// received, followed by those that the publisher itself received.
func publishAndCollect(t *testing.T, parts []string) (heard []string) {
	b := newPipeServer(t, defaults())
	var all []chan string
	listen := func(w *rawClient) {
		got := make(chan string, 1)
		all = append(all, got)
		go func() {
			var text strings.Builder
			for !strings.HasSuffix(text.String(), "MSG end 99 0\r\n\r\n") {
				line, more := w.next()
				text.WriteString(line)
				if !more {
					break
				}
			}
			got <- text.String()
		}()
	}
	for _, first := range subscriberScripts {
		w := b.dial(crlf(first + "SUB end 99|PING|"))
		w.expectLines("PONG")
		listen(w)
	}
	importing := &core.Grant{Account: newImportingAccount(t, b)}
	b.regrant(func(*protocol.Connect) (*core.Grant, error) { return importing, nil })
	for _, first := range importerScripts {
		w := b.dial(crlf(first + "SUB end 99|PING|"))
		w.expectLines("PONG")
		listen(w)
	}
	b.regrant(nil)
	pub := b.dial(crlf(headersConnect + "SUB a 7|SUB r 6|SUB end 99|PING|"))
	pub.expectLines("PONG")
	listen(pub)
	for _, part := range parts {
		pub.send(part)
	}
	pub.send("PUB end 0\r\n\r\n")
	for _, got := range all {
		heard = append(heard, <-got)
	}
	return heard
}

// Messages to one subject that arrive in one read are sent to a subscriber in one write. This matters because a write
// costs the kernel as much as dozens of messages, and wakes the receiver.
func TestFullReadLeavesInOneWrite(t *testing.T) {
	b := newPipeServer(t, defaults())
	sub := b.serveScript(crlf(headersConnect + "SUB a 1|PING|"))
	before := sub.writes.Load()
	header := crlf("NATS/1.0|X-App: test|X-Request-Id: 0123456789abcdef|")
	msg := fmt.Sprintf("HPUB a %d %d\r\n%s%s\r\n", len(header), len(header)+128, header, strings.Repeat("x", 128))
	pub := b.serveScript(crlf(headersConnect) + strings.Repeat(msg, 10_000))
	if writes, reads := sub.writes.Load()-before, pub.reads.Load(); writes == 0 || writes > reads {
		t.Errorf("%d reads left in %d writes", reads, writes)
	}
}

// scriptedConn is a fake client socket. It supplies a fixed text as fast as the server reads it, discards all writes,
// and counts the reads and writes.
type scriptedConn struct {
	net.Conn // supplies the addresses, and is closed with the server
	text     *strings.Reader
	done     chan struct{} // closed when all was read and processed
	reads    atomic.Int64
	writes   atomic.Int64
}

// serveScript connects a client and returns when the server has processed the text.
func (b *testServer) serveScript(text string) *scriptedConn {
	near, far := net.Pipe()
	b.t.Cleanup(func() { far.Close() })
	c := &scriptedConn{Conn: near, text: strings.NewReader(text), done: make(chan struct{})}
	b.group.Go("client", func() { b.clients.Serve(c) })
	<-c.done
	return c
}

func (c *scriptedConn) Read(buf []byte) (int, error) {
	if c.text.Len() == 0 {
		close(c.done)
		return c.Conn.Read(buf) // blocks until the connection is closed
	}
	c.reads.Add(1)
	return c.text.Read(buf)
}

func (c *scriptedConn) Write(buf []byte) (int, error) {
	c.writes.Add(1)
	return len(buf), nil
}

func (c *scriptedConn) TryWrite(buf []byte) (int, error) { return c.Write(buf) }
