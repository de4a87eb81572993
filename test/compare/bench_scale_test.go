package main_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// BenchmarkSubscriptions and BenchmarkConnections measure the server's CPU time per message while the server has many
// unrelated subscriptions or connections. The messages rotate through a thousand subjects, and go to one subscriber:
//
//	go test -run - -bench 'Subscriptions|Connections' -benchtime 4000000x ./test/compare
func BenchmarkSubscriptions(b *testing.B) {
	for _, n := range []int{1, 1000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			srv := harness.StartBinary(b, "")
			subscribeMany(b, srv, n)
			measureCPUPerMessage(b, srv)
		})
	}
}

func BenchmarkConnections(b *testing.B) {
	for _, n := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			srv := harness.StartBinary(b, "")
			harness.ClientLoad{Clients: n}.Start(b, srv)
			cpuTimeDuring(b, srv, 5*time.Second) // wait until the new connections' first pings are over
			measureCPUPerMessage(b, srv)
		})
	}
}

// subscribeMany subscribes one client to n subjects. It uses a raw connection, because a client library would keep
// state for every subscription.
func subscribeMany(b *testing.B, srv harness.Server, n int) {
	b.Helper()
	c, err := net.Dial("tcp", srv.Addr())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { c.Close() })
	w := bufio.NewWriter(c)
	io.WriteString(w, "CONNECT {\"verbose\":false}\r\n")
	for i := range n {
		fmt.Fprintf(w, "SUB other.%d.%d %d\r\n", i%1000, i, i+1)
	}
	io.WriteString(w, "PING\r\n")
	if err := w.Flush(); err != nil {
		b.Fatal(err)
	}
	for r := bufio.NewReader(c); ; {
		line, err := r.ReadString('\n')
		if err != nil {
			b.Fatal(err)
		}
		if strings.HasPrefix(line, "PONG") {
			return
		}
	}
}

// measureCPUPerMessage publishes b.N messages to one subscriber, and reports the server's CPU time per message.
func measureCPUPerMessage(b *testing.B, srv harness.Server) {
	b.Helper()
	c := subscribeCounter(b, harness.Connect(b, srv), "bench.*", "")
	nc := harness.Connect(b, srv)
	var messages []*nats.Msg
	for i := range 1000 {
		m := message(128)
		m.Subject = fmt.Sprint("bench.", i)
		messages = append(messages, m)
	}
	publishEach(b, nc, messages, c, 10_000, 1) // fills the caches
	before := harness.CPUTime(b, srv)
	b.ResetTimer()
	c.n.Store(0)
	publishEach(b, nc, messages, c, int64(b.N), 1)
	b.ReportMetric(float64((harness.CPUTime(b, srv)-before)/time.Nanosecond)/float64(b.N), "cpu-ns/msg")
}
