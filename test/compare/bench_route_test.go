package main_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// countingProxy is a TCP proxy between two servers that counts the bytes.
type countingProxy struct {
	net.Listener
	to    string
	bytes atomic.Int64
}

func newCountingProxy(b *testing.B, to string) *countingProxy {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	w := &countingProxy{Listener: l, to: to}
	b.Cleanup(func() { _ = l.Close() }) // ends serve
	go w.serve()
	return w
}

func (w *countingProxy) serve() {
	for {
		near, err := w.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", w.to)
		if err != nil {
			_ = near.Close() // the server that dialed tries again
			continue
		}
		go w.copyAndCount(near, far)
		go w.copyAndCount(far, near)
	}
}

// copyAndCount copies data from one connection to the other and counts the bytes, until either connection is closed.
func (w *countingProxy) copyAndCount(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		w.bytes.Add(int64(n))
		if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
			return
		}
	}
}

// orderPayload returns a typical, compressible payload: a purchase order in JSON, in which only the numbers vary
// between calls.
func orderPayload(random *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"order":"%08x","customer":{"id":%d,"name":"Customer %d","country":"DE"},"state":"paid","items":[`+
		`{"sku":"A-%d","quantity":%d,"price":"%d.90"},{"sku":"B-%d","quantity":%d,"price":"%d.50"}],"total":"%d.40","currency":"EUR"}`,
		random.Uint32(), random.IntN(1e6), random.IntN(1e6), random.IntN(500), random.IntN(9), random.IntN(100), random.IntN(500),
		random.IntN(9), random.IntN(100), random.IntN(1000))
}

// BenchmarkCompressedRoute measures how many bytes route compression saves on the wire, and how much CPU time it costs
// the two servers.
func BenchmarkCompressedRoute(b *testing.B) {
	for _, mode := range []string{"off", "s2_auto", "s2_fast", "s2_better", "s2_best"} {
		b.Run(mode, func(b *testing.B) {
			config := func(name string, routes ...string) string {
				return "server_name: " + name + harness.Cluster{Routes: routes, Options: "pool_size: 1, no_advertise: true, compression: " + mode}.String()
			}
			near := harness.StartBinary(b, config("NEAR"))
			harness.SkipIfOlderThan(b, near, "2.10", "compression of routes")
			w := newCountingProxy(b, near.ClusterAddr())
			far := harness.StartBinary(b, config("FAR", w.Addr().String()))
			pub, sub := harness.Connect(b, near), harness.Connect(b, far)
			c := subscribeCounter(b, sub, "orders", "")
			harness.AwaitDelivery(b, pub, sub, "probe")
			messages := make([]*nats.Msg, 1000)
			size := 0
			random := rand.New(rand.NewPCG(1, 1))
			for i := range messages {
				messages[i] = &nats.Msg{Subject: "orders", Data: orderPayload(random)}
				size += len(messages[i].Data)
			}
			cpu := func() int64 { return int64(harness.CPUTime(b, near) + harness.CPUTime(b, far)) }
			b.SetBytes(int64(size / len(messages)))
			wireBefore, cpuBefore := w.bytes.Load(), cpu()
			b.ResetTimer()
			publishEach(b, pub, messages, c, int64(b.N), 1)
			b.StopTimer()
			b.ReportMetric(float64(w.bytes.Load()-wireBefore)/float64(b.N), "wire-B/op")
			b.ReportMetric(float64(cpu()-cpuBefore)/float64(b.N), "cpu-ns/op")
		})
	}
}
