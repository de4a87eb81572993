package main_test

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// liveBytes returns the heap and the stacks of this process, without garbage and pooled buffers.
func liveBytes() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// itemBench adds items of one kind to an embedded server.
type itemBench struct {
	t  *testing.T
	nc *nats.Conn
	js jetstream.JetStream
}

func (b itemBench) stream(c jetstream.StreamConfig) {
	_, err := b.js.CreateStream(b.t.Context(), c)
	check(b.t, err)
}

// publish publishes message i to the stream S. It waits for a response now and then, so that no queue grows.
func (b itemBench) publish(i int, header nats.Header) {
	m := &nats.Msg{Subject: "S", Header: header, Data: make([]byte, payloadBytes)}
	if i%100 < 99 {
		check(b.t, b.nc.PublishMsg(m))
		return
	}
	_, err := b.js.PublishMsg(b.t.Context(), m)
	check(b.t, err)
}

// dial returns a client that takes little memory on its own side.
func (b itemBench) dial() *bufio.ReadWriter {
	c, err := net.Dial("tcp", b.nc.ConnectedAddr())
	check(b.t, err)
	b.t.Cleanup(func() { c.Close() })
	rw := bufio.NewReadWriter(bufio.NewReaderSize(c, 16), bufio.NewWriterSize(c, 64))
	b.exchange(rw, "CONNECT {\"verbose\":false}\r\n")
	return rw
}

// exchange sends text, and waits until the server has processed it.
func (b itemBench) exchange(rw *bufio.ReadWriter, text string) {
	fmt.Fprint(rw, text, "PING\r\n")
	err := rw.Flush()
	for line := ""; line != "PONG\r\n" && err == nil; {
		line, err = rw.ReadString('\n')
	}
	check(b.t, err)
}

// Each item takes at most the live memory that docs/how-to/tune.md gives for it.
func TestMemoryOfItems(t *testing.T) {
	harness.MarkAsWorkload(t)
	for _, item := range []struct {
		name         string
		count, bytes int
		prepare      func(b itemBench) (add func(i int))
	}{
		{"connection", 1000, 12 << 10, func(b itemBench) func(int) {
			return func(int) { b.dial() }
		}},
		{"subscription", 10_000, 400, func(b itemBench) func(int) {
			rw := b.dial()
			return func(i int) { b.exchange(rw, fmt.Sprintf("SUB device.%d.state %d\r\n", i, i)) }
		}},
		{"idle stream", 200, 40 << 10, func(b itemBench) func(int) {
			return func(i int) {
				b.stream(jetstream.StreamConfig{Name: fmt.Sprint("S", i)})
				_, err := b.js.Publish(b.t.Context(), fmt.Sprint("S", i), nil)
				check(b.t, err)
			}
		}},
		{"message in memory", 200_000, payloadBytes + 100, func(b itemBench) func(int) {
			b.stream(jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage})
			return func(i int) { b.publish(i, nil) }
		}},
	} {
		t.Run(item.name, func(t *testing.T) {
			checkBytesEach(t, measureBytesEach(t, item.count, item.prepare), item.bytes)
		})
	}
}

// A header takes at most the live memory that docs/how-to/tune.md gives for it, beyond that of a header without a
// meaning. The stream is in memory, because a file stream has megabytes in use at the moments when it writes an index.
func TestMemoryOfHeaders(t *testing.T) {
	harness.MarkAsWorkload(t)
	for _, header := range []struct {
		name  string
		value func() string
		bytes int
	}{
		{"Nats-Msg-Id", rand.Text, 60 + 26},
		{"Nats-TTL", func() string { return "1h" }, 32},
	} {
		t.Run(header.name, func(t *testing.T) {
			measure := func(name string) (each int) {
				t.Run(name, func(t *testing.T) { // stops the server
					each = measureBytesEach(t, 200_000, func(b itemBench) func(int) {
						b.stream(jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage, Duplicates: time.Hour, AllowMsgTTL: true})
						return func(i int) { b.publish(i, nats.Header{name: {header.value()}}) }
					})
				})
				return each
			}
			checkBytesEach(t, measure(header.name)-measure(strings.Repeat("x", len(header.name))), header.bytes)
		})
	}
}

// measureBytesEach adds count items to a new server, and returns the live memory that each takes.
func measureBytesEach(t *testing.T, count int, prepare func(b itemBench) (add func(i int))) int {
	nc := harness.Connect(t, harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q, sync_interval: \"2m\" }", t.TempDir())))
	js, err := jetstream.New(nc)
	check(t, err)
	add := prepare(itemBench{t, nc, js})
	before := liveBytes()
	for i := range count {
		add(i)
	}
	return (liveBytes() - before) / count
}

func checkBytesEach(t *testing.T, measured, documented int) {
	t.Helper()
	t.Logf("%d bytes each", measured)
	if measured <= 0 || measured > documented {
		t.Errorf("the manual says at most %d", documented)
	}
}
