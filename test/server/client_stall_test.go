package server_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// pausingDialer makes connections that deliver nothing to their reader while pause is locked.
type pausingDialer struct{ pause sync.Mutex }

type pausingConn struct {
	net.Conn
	pause *sync.Mutex
}

func (d *pausingDialer) Dial(network, address string) (net.Conn, error) {
	nc, err := net.Dial(network, address)
	return pausingConn{nc, &d.pause}, err
}

func (c pausingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.pause.Lock()
	defer c.pause.Unlock()
	return n, err
}

// onEncodedTransports runs a test with a subscriber that has stopped reading, over each transport that transforms what
// it sends. The function publishUntil sends numbered messages, each in a write of its own, and returns their number.
func onEncodedTransports(
	t *testing.T, config string, run func(t *testing.T, srv harness.Server, sub *nats.Subscription, resume func(), publishUntil func(func() bool) int),
) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	secure := fmt.Sprintf("tls { cert_file: %q, key_file: %q }", cert, key)
	for scheme, listener := range map[string]string{
		"tls": secure + "\nallow_non_tls: true",
		"ws":  `websocket { listen: "127.0.0.1:-1", no_tls: true }`,
		"wss": `websocket { listen: "127.0.0.1:-1", ` + secure + ` }`,
	} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, config+"\n"+listener)
			_, plainAddr, _ := strings.Cut(srv.URL(), "://")
			addr, dialer := plainAddr, new(pausingDialer)
			options := []nats.Option{nats.Name("slow"), nats.SetCustomDialer(dialer), nats.NoReconnect()}
			if scheme != "tls" {
				_, addr, _ = strings.Cut(srv.WebSocketURL(), "://")
			}
			if scheme != "ws" {
				options = append(options, nats.RootCAs(ca.File))
			}
			sub := harness.Subscribe(t, harness.ConnectTo(t, scheme+"://"+addr, options...), "flood")
			dialer.pause.Lock()
			resume := sync.OnceFunc(dialer.pause.Unlock)
			defer resume()
			sender := harness.ConnectTo(t, "nats://"+plainAddr)
			run(t, srv, sub, resume, func(done func() bool) (sent int) {
				harness.WaitUntil(t, "the socket is full", func() bool {
					for range 100 {
						if err := sender.Publish("flood", fmt.Appendf(nil, "%9973d", sent)); err != nil {
							t.Fatal(err)
						}
						harness.Flush(t, sender)
						sent++
					}
					return done()
				})
				return sent
			})
		})
	}
}

// What the socket has not taken of a record or frame counts as pending, and arrives once the client reads again.
func TestReaderStallsWithinRecord(t *testing.T) {
	onEncodedTransports(t,
		`write_deadline: "1m"`, func(t *testing.T, srv harness.Server, sub *nats.Subscription, resume func(), publishUntil func(func() bool) int) {
			sent := publishUntil(func() bool {
				var connz struct {
					Connections []struct {
						Pending int `json:"pending_bytes"`
					}
				}
				harness.GetJSON(t, srv, "/connz?sort=pending", &connz)
				return connz.Connections[0].Pending > 100_000
			})
			resume()
			for i := range sent {
				if got := strings.TrimSpace(string(harness.Next(t, sub).Data)); got != strconv.Itoa(i) {
					t.Fatalf("message %d is %.20q", i, got)
				}
			}
		})
}

// [P-24]
func TestWriteDeadlineWithinRecord(t *testing.T) {
	onEncodedTransports(t, `write_deadline: "100ms", max_pending: 1GB`,
		func(t *testing.T, srv harness.Server, _ *nats.Subscription, _ func(), publishUntil func(func() bool) int) {
			publishUntil(func() bool { return len(harness.Connz(t, srv, "state=open")) == 1 })
			if reason := harness.AwaitCloseReason(t, srv, "slow", 0); reason != "Slow Consumer (Write Deadline)" {
				t.Errorf("reason %q", reason)
			}
		})
}

func TestMaxPendingWithinRecord(t *testing.T) {
	onEncodedTransports(t, `write_deadline: "1m", max_pending: 1MB`,
		func(t *testing.T, srv harness.Server, _ *nats.Subscription, _ func(), publishUntil func(func() bool) int) {
			publishUntil(func() bool { return len(harness.Connz(t, srv, "state=open")) == 1 })
			if reason := harness.AwaitCloseReason(t, srv, "slow", 0); reason != "Slow Consumer (Pending Bytes)" {
				t.Errorf("reason %q", reason)
			}
		})
}
