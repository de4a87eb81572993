package core

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// pipeClient is the client's end of a pipe whose other end is served by a Conn.
type pipeClient struct {
	t    *testing.T
	conn *Conn
	peer *fakePeer
	nc   net.Conn
	r    *bufio.Reader
	done *group.Group
}

// servePipe starts serving a client connection over a pipe. Call it in a synctest bubble.
func servePipe(t *testing.T) *pipeClient {
	g := new(group.Group)
	b := New(g, new(testutil.Log))
	server, client := net.Pipe()
	l := &pipeClient{t: t, peer: new(fakePeer), nc: client, r: bufio.NewReader(client), done: g}
	l.conn = b.NewConn(server, KindClient, l.peer)
	l.peer.OpDispatcher = NewOpDispatcher(l.conn, protocol.Client, l.peer)
	l.conn.SetInputLimits(1<<20, 4096)
	if err := l.conn.Admit(&Grant{Account: b.Account(GlobalAccount)}); err != nil {
		t.Fatal(err)
	}
	g.Go("serve", l.conn.Serve)
	return l
}

// read returns the next line, or "EOF" if the connection has been closed.
func (l *pipeClient) read() string {
	s, err := l.r.ReadString('\n')
	if err == io.EOF {
		return "EOF"
	}
	return s
}

func (l *pipeClient) write(s string) {
	if _, err := io.WriteString(l.nc, s); err != nil {
		l.t.Error(err)
	}
}

// end closes the pipe and waits for the server's goroutines to finish.
func (l *pipeClient) end() {
	l.nc.Close()
	l.done.Wait()
}

// A peer that says nothing is pinged twice, told that it is stale, and closed.
// [P-23]
func TestStaleConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := servePipe(t)
		began := time.Now()
		l.conn.StartPing(300*time.Millisecond, 2, true)
		for i, want := range []string{"PING\r\n", "PING\r\n", "-ERR 'Stale Connection'\r\n"} {
			if got := l.read(); got != want {
				t.Fatalf("line %d is %q, want %q", i, got, want)
			}
			early := time.Duration(i+1) * 300 * time.Millisecond
			if at := time.Since(began); at < early || at > early+60*time.Millisecond {
				t.Errorf("%q came after %v", want, at)
			}
		}
		if got := l.read(); got != "EOF" {
			t.Errorf("then %q", got)
		}
		l.end()
		if reason, _ := l.conn.Closed(); reason != protocol.StaleConnection {
			t.Errorf("closed: %v", reason)
		}
		if n := l.conn.Broker().Totals().StaleConnections[KindClient]; n != 1 {
			t.Errorf("%d stale connections are counted", n)
		}
	})
}

// A quiet peer that responds to each PING stays connected, even if it responds only to the last one that ping_max
// allows. [P-23]
func TestPongResetsUnansweredPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := servePipe(t)
		l.conn.StartPing(time.Second, 2, true)
		for round := range 5 {
			for range 2 {
				if got := l.read(); got != "PING\r\n" {
					t.Fatalf("round %d: got %q", round, got)
				}
			}
			l.write("PONG\r\nPONG\r\n")
		}
		l.end()
	})
}

// The first PING is sent after two seconds plus jitter, however long the interval is. After responding, a peer is not
// pinged again as long as it keeps sending data. [P-23]
func TestPingQuietPeersOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := servePipe(t)
		began := time.Now()
		l.conn.StartPing(time.Minute, 2, true)
		if got := l.read(); got != "PING\r\n" {
			t.Fatalf("got %q", got)
		}
		if at := time.Since(began); at < 2*time.Second || at > 2400*time.Millisecond {
			t.Errorf("the first PING came after %v", at)
		}
		advanceClock(7 * time.Millisecond)
		l.write("PONG\r\n")
		synctest.Wait()
		if l.conn.RTT() != 7*time.Millisecond {
			t.Errorf("round trip %v", l.conn.RTT())
		}
		for range 10 {
			advanceClock(30 * time.Second)
			l.write("PING\r\n")
			if got := l.read(); got != "PONG\r\n" {
				t.Fatalf("a peer that shows life got %q", got)
			}
		}
		last := time.Now()
		if got := l.read(); got != "PING\r\n" {
			t.Fatalf("got %q", got)
		}
		if quiet := time.Since(last); quiet < time.Minute || quiet > 2*time.Minute {
			t.Errorf("pinged after %v of silence", quiet)
		}
		l.end()
	})
}

// A round trip is measured again once an hour, even if the peer is active. [client.md 8]
func TestPingMeasuresHourly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := servePipe(t)
		l.conn.StartPing(10*time.Minute, 2, false)
		l.read()
		l.write("PONG\r\n")
		began := time.Now()
		for time.Since(began) < 55*time.Minute {
			advanceClock(time.Minute)
			l.write("PING\r\n")
			if got := l.read(); got != "PONG\r\n" {
				t.Fatalf("after %v: %q", time.Since(began), got)
			}
		}
		l.nc.SetReadDeadline(time.Now().Add(16 * time.Minute))
		if got := l.read(); got != "PING\r\n" {
			t.Errorf("after an hour: %q", got)
		}
		l.end()
	})
}

// MeasureRTT sends an extra PING at once, but only while the round-trip time is unknown.
func TestMeasureRTT(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	m.MeasureRTT()
	m.MeasureRTT()
	m.expectReceived("PING")
	m.HandlePong()
	if m.RTT() <= 0 {
		t.Errorf("round trip %v", m.RTT())
	}
}

// The ping interval may change at any time. Zero stops the pinging, and so does a negative interval, which the
// configuration accepts. [C-18]
func TestPingIntervalChanges(t *testing.T) {
	for _, none := range []time.Duration{0, -time.Second} {
		synctest.Test(t, func(t *testing.T) { pingIntervalChanges(t, none) })
	}
}

func pingIntervalChanges(t *testing.T, none time.Duration) {
	l := servePipe(t)
	l.conn.StartPing(time.Hour, 2, false)
	l.conn.StartPing(time.Second, 2, false)
	began := time.Now()
	if got := l.read(); got != "PING\r\n" || time.Since(began) != time.Second {
		t.Errorf("%q after %v", got, time.Since(began))
	}
	l.conn.StartPing(none, 2, false)
	l.nc.SetReadDeadline(time.Now().Add(time.Hour))
	if s, err := l.r.ReadString('\n'); err == nil {
		t.Errorf("without an interval %q came after %v", s, time.Since(began))
	}
	l.end()
	l.conn.StartPing(time.Second, 2, false) // has no effect on a closed connection
}

// The read loop closes the connection with the reason given by an operation's handler, the peer or the parser. If there
// is an error text for the peer, it is sent first.
func TestReadLoopCloses(t *testing.T) {
	for input, want := range map[string]string{
		"PING\r\nSUB a 1\r\nPING\r\n":  "PONG\r\n -ERR 'Invalid Subject'\r\n PONG\r\n Client Closed", // an error that does not close
		"UNSUB 1\r\n":                  "EOF Protocol Violation",                                     // an error that is not a *protocol.Error
		"XYZ\r\n":                      "-ERR 'Unknown Protocol Operation'\r\n EOF Protocol Violation",
		"PUB a 2000000\r\n":            "-ERR 'Maximum Payload Violation'\r\n EOF Maximum Message Payload Exceeded",
		"PUB a nonsense\r\n":           "EOF Protocol Violation",
		"PUB a 3\r\nabc\r\nPING\r\nPU": "PONG\r\n Client Closed",
	} {
		synctest.Test(t, func(t *testing.T) {
			l := servePipe(t)
			l.write(input)
			synctest.Wait()
			got := ""
			for {
				l.nc.SetReadDeadline(time.Now().Add(time.Second))
				s, err := l.r.ReadString('\n')
				if err == io.EOF {
					got += "EOF "
				}
				if err != nil {
					break
				}
				got += s + " "
			}
			l.end()
			reason, _ := l.conn.Closed()
			got += reason.String()
			if got != want {
				t.Errorf("%q: %q, want %q", input, got, want)
			}
			if fmt.Sprint(l.peer.closed) != fmt.Sprint([]protocol.CloseReason{reason}) {
				t.Errorf("%q: the peer heard %v", input, l.peer.closed)
			}
		})
	}
}

// Messages of any size arrive intact, however they are split across reads, while the read buffer grows and shrinks.
func TestReadLoopBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := servePipe(t)
		want := 0
		for _, size := range []int{0, 10, 600, 100_000, 1_000_000, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 70_000} {
			l.write(fmt.Sprintf("PUB a %d\r\n", size))
			l.write(string(make([]byte, size)) + "\r\n")
			want++
		}
		for _, c := range "PUB a 5\r\nhello\r\n" {
			l.write(string(c))
		}
		l.write("PING\r\n")
		if got := l.read(); got != "PONG\r\n" {
			t.Errorf("got %q", got)
		}
		l.end()
		if l.peer.ops != want+1 {
			t.Errorf("%d messages of %d", l.peer.ops, want+1)
		}
	})
}

// PingRoutesAndWait returns with the PONG for its own PING, not with the PONG for an earlier one. It gives up on a
// route that is silent, and does not wait for one that closes. [JC-40]
func TestAwaitRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := servePipe(t)
		l.conn.kind.Store(uint32(KindRoute))
		l.conn.StartPing(time.Hour, 2, false)
		l.conn.kind.Store(uint32(KindClient))
		l.done.Go("read", func() { _, _ = io.Copy(io.Discard, l.r) })
		expectWait := func(want time.Duration, eachSecond ...func()) {
			t.Helper()
			for i, f := range eachSecond {
				time.AfterFunc(time.Duration(i+1)*time.Second, f)
			}
			start := time.Now()
			l.conn.broker.PingRoutesAndWait(time.Minute)
			if time.Since(start) != want {
				t.Errorf("it waits for %v, want %v", time.Since(start), want)
			}
		}
		l.conn.MeasureRTT()
		expectWait(2*time.Second, l.conn.HandlePong, l.conn.HandlePong)
		expectWait(time.Minute)
		expectWait(time.Second, func() { l.conn.Close(protocol.ServerShutdown) })
		expectWait(0)
		l.done.Wait()
	})
}
