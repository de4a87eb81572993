package client_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/protocol"
)

// roundtrip sends one batch of messages from a publisher's socket and reads it from the subscribers' sockets.
type roundtrip struct {
	broker  *core.Broker
	watches *watchserver.Engine

	batch []byte
	pub   *rawClient
	subs  []*rawClient
	bytes []int // bytes that each subscriber receives per batch
	buf   []byte
}

func (r *roundtrip) run(t testing.TB) {
	if _, err := r.pub.nc.Write(r.batch); err != nil {
		t.Fatal(err)
	}
	for i, s := range r.subs {
		if _, err := io.ReadFull(s.nc, r.buf[:r.bytes[i]]); err != nil {
			t.Fatal(err)
		}
	}
}

// newRoundtrip connects a publisher and four subscribers that match t.a, all with permissions, and returns a roundtrip
// whose batch is count copies of msg.
func newRoundtrip(t testing.TB, msg string, count int) *roundtrip {
	b := newTestServer(t, defaults())
	perms, err := access.NewPermissions(access.Rules{
		PublishAllow: []string{"t.>", "reply"}, SubscribeAllow: []string{"t.>"}, SubscribeDeny: []string{"t.secret"},
	})
	if err != nil {
		t.Fatal(err)
	}
	b.grant = func(*protocol.Connect) (*core.Grant, error) {
		return &core.Grant{Account: b.broker.Account(core.GlobalAccount), Permissions: perms}, nil
	}
	r := &roundtrip{broker: b.broker, watches: b.watches, batch: []byte(strings.Repeat(msg, count)), buf: make([]byte, 1<<20)}
	for i, pattern := range []string{"t.a", "t.*", "t.>", "t.a"} {
		w := b.dial(fmt.Sprintf("%sSUB %s %d\r\nPING\r\n", quietConnect, pattern, i))
		w.expectLines("PONG")
		r.subs = append(r.subs, w)
	}
	r.pub = b.dial(quietConnect + "PING\r\n")
	r.pub.expectLines("PONG")
	if _, err := r.pub.nc.Write([]byte(msg)); err != nil {
		t.Fatal(err)
	}
	for _, s := range r.subs { // measure the size of one delivery
		line := s.line()
		var total int
		f := strings.Fields(line)
		if _, err := fmt.Sscan(f[len(f)-1], &total); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(s.r, make([]byte, total+2)); err != nil {
			t.Fatal(err)
		}
		r.bytes = append(r.bytes, count*(len(line)+total+2))
	}
	return r
}

// A message costs no allocation, from the publisher's socket to its subscribers', with
// permissions, wildcards, replies and headers.
func TestPublishAllocs(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	header := "NATS/1.0\r\nX-App: a\r\ntraceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n\r\n"
	for name, msg := range map[string]string{
		"plain":   "PUB t.a 5\r\nhello\r\n",
		"reply":   "PUB t.a reply 5\r\nhello\r\n",
		"headers": fmt.Sprintf("HPUB t.a %d %d\r\n%shello\r\n", len(header), len(header)+5, header),
		"lost":    "PUB t.a 5\r\nhello\r\nPUB reply 5\r\nhello\r\nPUB reply 5\r\nhello\r\n",
		"shared":  "PUB t.a reply 5000\r\n" + strings.Repeat("x", 5000) + "\r\n",
		"large":   "PUB t.a 20000\r\n" + string(bytes.Repeat([]byte("x"), 20000)) + "\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			r := newRoundtrip(t, msg, 10)
			for range 20 { // warm up the buffers and caches
				r.run(t)
			}
			if n := testing.AllocsPerRun(200, func() { r.run(t) }); n != 0 {
				t.Errorf("%v allocations for 10 messages to 4 subscribers, want 0", n)
			}
		})
	}
}

// BenchmarkFanout times the path that TestPublishAllocs checks: from one publisher to four subscribers.
func BenchmarkFanout(b *testing.B) {
	r := newRoundtrip(b, "PUB t.a 128\r\n"+strings.Repeat("x", 128)+"\r\n", 100)
	b.ReportAllocs()
	for b.Loop() {
		r.run(b)
	}
}
