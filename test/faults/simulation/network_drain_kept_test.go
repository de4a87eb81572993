package simulation

import (
	"crypto/tls"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

const subscribeToInbox = "SUB _INBOX.a.* 1\r\n"

// stopWithLateRequest stops n, whose client sends a request to the subject echo once it is closed.
func (n *node) stopWithLateRequest() {
	before := n.connectRaw(subscribeToInbox)
	time.Sleep(time.Second)
	go n.server.DrainAndShutdown()
	before.read(time.Minute)
	fmt.Fprint(before, "PUB echo _INBOX.a.1 4\r\nkept\r\n")
	before.Close()
}

// A kept response goes to the client's renewed subscription alone, and once. Other subscribers get it when it is sent.
// [C-28]
func TestKeptResponseHasOneReceiver(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := "authorization {users: [{user: app, password: x}, {user: other, password: x}]}\n" + inCluster("C", 1, 2, 3)
		c := prepareForStops(newSystem(t, config, config, config))
		serve(c.nodes[2].connect(), "echo", "", 0)
		listener := c.nodes[1].connectRaw("SUB _INBOX.> 1\r\n")
		c.nodes[0].stopWithLateRequest()
		time.Sleep(100 * time.Millisecond)

		// They subscribe at the same instant, before the stopping server learns of any of them.
		clients := []rawClient{listener, c.nodes[1].connectRaw("SUB _INBOX.a.* 2\r\nSUB _INBOX.a.1 1\r\n")}
		stranger := testutil.Must(c.nodes[1].server.InProcessConn())
		defer stranger.Close()
		fmt.Fprint(stranger, `CONNECT {"user":"other","pass":"x"}`+"\r\n"+subscribeToInbox)
		time.Sleep(time.Microsecond)
		clients = append(clients, newRawClient(stranger), c.nodes[1].connectRaw(subscribeToInbox))
		time.Sleep(100 * time.Millisecond)
		clients = append(clients, c.nodes[2].connectRaw(subscribeToInbox))
		for i, want := range []int{1, 0, 0, 1, 0} {
			if text := clients[i].read(time.Second); strings.Count(text, "kept") != want {
				t.Errorf("client %d reads %q, want the response %d times", i, text, want)
			}
		}
	})
}

// A response for another subscriber is still on its way to the client's next server when the kept copy is there. [C-28]
func TestKeptResponseIsNotRepeatedByASlowRoute(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, "")
		leaving := c.nodes[0]
		next := c.nodes[1]
		far := c.nodes[2]
		serve(far.connect(), "echo", "", 0)
		testutil.Must(next.connect().SubscribeSync("_INBOX.>"))
		c.net.Limit(far.ip, next.ip, simnet.Shape{Delay: 200 * time.Millisecond})
		leaving.stopWithLateRequest()
		time.Sleep(100 * time.Millisecond)
		if text := next.connectRaw(subscribeToInbox).read(time.Second); strings.Count(text, "kept") != 1 {
			t.Errorf("the client reads %q", text)
		}
	})
}

// A response arrives once, whenever the client subscribes again. [C-28]
func TestResponseCrossesTheNewSubscription(t *testing.T) {
	for wait := time.Duration(0); wait <= 8*time.Millisecond; wait += 1500 * time.Microsecond {
		inBubble(t, func(t *testing.T) {
			c := newTrio(t, "")
			serve(c.nodes[2].connect(), "echo", "", 0)
			c.nodes[0].stopWithLateRequest()
			time.Sleep(wait)
			if text := c.nodes[1].connectRaw(subscribeToInbox).read(time.Second); strings.Count(text, "kept") != 1 {
				t.Errorf("after %v, the client reads %q", wait, text)
			}
		})
	}
}

// The request is much older than the stop, and its response, or a further part, comes while the client is away. [C-28]
func TestResponseToAnOldRequestIsKept(t *testing.T) {
	const subscribeToOne = "SUB _INBOX.a.1 1\r\n"
	for name, tc := range map[string]struct {
		subscribe    string
		earlierParts int
	}{
		"shared inbox":        {subscribeToInbox, 0},
		"own inbox":           {subscribeToOne, 0},
		"shared inbox, parts": {subscribeToInbox, 2},
		"own inbox, parts":    {subscribeToOne, 1},
	} {
		t.Run(name, func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				c := newTrio(t, "")
				service := c.nodes[2].connectRaw("SUB slow 1\r\n")
				time.Sleep(time.Second)
				before := c.nodes[0].connectRaw(tc.subscribe + "SUB news.* 2\r\nPUB slow _INBOX.a.1 0\r\n\r\n")
				time.Sleep(time.Second)
				fmt.Fprint(service, strings.Repeat("PUB _INBOX.a.1 0\r\n\r\n", tc.earlierParts)+"PUB news.a 0\r\n\r\n")
				time.Sleep(20 * time.Second)

				go stop(c.nodes[0].server)
				before.read(time.Minute)
				before.Close()
				time.Sleep(time.Second)
				fmt.Fprint(service, "PUB _INBOX.a.1 4\r\nkept\r\nPUB news.a 6\r\nmissed\r\n")
				time.Sleep(time.Second)
				text := c.nodes[1].connectRaw(tc.subscribe + "SUB news.* 2\r\n").read(time.Second)
				if strings.Count(text, "kept") != 1 || strings.Contains(text, "missed") {
					t.Errorf("the client reads %q", text)
				}
				c.nodes[0].server.WaitForShutdown()
			})
		})
	}
}

// The next server keeps the response, but the user may not read it there. [C-28]
func TestKeptResponseNeedsThePermission(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const users = "authorization {users: [{user: app, password: x%s}]}\n"
		allowed := fmt.Sprintf(users, "") + inCluster("C", 1, 2, 3)
		denied := fmt.Sprintf(users, `, permissions: {subscribe: {deny: "_INBOX.a.1"}}`) + inCluster("C", 1, 2, 3)
		c := prepareForStops(newSystem(t, allowed, denied, allowed))
		serve(c.nodes[2].connect(), "echo", "", 0)
		c.nodes[0].stopWithLateRequest()
		time.Sleep(100 * time.Millisecond)
		clients := []rawClient{c.nodes[1].connectRaw(subscribeToInbox), c.nodes[2].connectRaw(subscribeToInbox)}
		for i, client := range clients {
			if text := client.read(time.Second); strings.Count(text, "kept") != i {
				t.Errorf("client %d reads %q", i, text)
			}
		}
	})
}

// Each message before a PONG or +OK reaches its subscriber, also from a flood, and over a link that has a backlog.
// [C-28]
func TestStopConfirmsNothingThatItDrops(t *testing.T) {
	for name, tc := range map[string]struct {
		batch        int
		connect      string
		confirmation string
		per          int // messages for each confirmation
		shape        simnet.Shape
	}{
		"flood":     {batch: 500, confirmation: "PONG\r\n", per: 500},
		"verbose":   {batch: 500, connect: `CONNECT {"user":"app","pass":"x","verbose":true}` + "\r\n", confirmation: "+OK\r\n", per: 1},
		"thin link": {batch: 50, confirmation: "PONG\r\n", per: 50, shape: simnet.Shape{BytesPerSecond: 50_000}},
	} {
		t.Run(name, func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				c := newTrio(t, "")
				subscriber := c.nodes[1].connectRaw("SUB events 1\r\n")
				publisher := c.nodes[0].connectRaw(tc.connect)
				publisher.read(time.Second)
				c.net.Limit(c.nodes[0].ip, c.nodes[1].ip, tc.shape)
				go func() {
					batch := strings.Repeat("PUB events 0\r\n\r\n", tc.batch) + "PING\r\n"
					for err := error(nil); err == nil; time.Sleep(5 * time.Millisecond) {
						_, err = fmt.Fprint(publisher, batch)
					}
				}()
				go stop(c.nodes[0].server)
				received := make(chan int)
				go func() { received <- strings.Count(subscriber.read(15*time.Second), "MSG events") }()
				confirmed := strings.Count(publisher.read(time.Minute), tc.confirmation) * tc.per
				publisher.Close()
				if n := <-received; n < confirmed || confirmed == 0 {
					t.Errorf("%d of %d confirmed messages arrive", n, confirmed)
				}
			})
		})
	}
}

// The parts around the new subscription arrive, if none that takes the direct way overtakes them. [C-28]
func TestPartsCrossTheNewSubscription(t *testing.T) {
	for name, tc := range map[string]struct {
		pause, delay time.Duration // between the parts, and of the link from the service to the stopping server
		count        int
	}{
		"steady":    {pause: 20 * time.Millisecond, count: 3},
		"burst":     {count: 5},
		"slow link": {delay: 150 * time.Millisecond, count: 2},
	} {
		t.Run(name, func(t *testing.T) {
			for wait := time.Duration(0); wait <= 7500*time.Microsecond; wait += 1500 * time.Microsecond {
				inBubble(t, func(t *testing.T) {
					c := newTrio(t, "")
					service := c.nodes[2].connectRaw("SUB echo 1\r\n")
					c.nodes[0].stopWithLateRequest()
					time.Sleep(100 * time.Millisecond)
					fmt.Fprint(service, "PUB _INBOX.a.1 1\r\n0\r\n")
					time.Sleep(100 * time.Millisecond)
					if tc.delay > 0 {
						c.net.Limit(c.nodes[2].ip, c.nodes[0].ip, simnet.Shape{Delay: tc.delay})
					}
					want := "MSG _INBOX.a.1 1 1\r\n0\r\n"
					for i := 1; i <= tc.count; i++ {
						want += fmt.Sprintf("MSG _INBOX.a.1 1 1\r\n%d\r\n", i)
					}
					go func() {
						time.Sleep(5 * time.Millisecond)
						for i := 1; i <= tc.count; i++ {
							fmt.Fprintf(service, "PUB _INBOX.a.1 1\r\n%d\r\n", i)
							time.Sleep(tc.pause)
						}
					}()
					time.Sleep(wait)
					_, text, _ := strings.Cut(c.nodes[1].connectRaw(subscribeToInbox).read(time.Second), "\n") // after INFO
					if text != want {
						t.Errorf("after %v, the client reads %q", wait, text)
					}
				})
			}
		})
	}
}

// Parts that come faster than a round trip may overtake those that go through the stopping server. The client then
// misses the overtaken ones alone, and gets none twice or out of order. [C-28]
func TestOvertakenPartsAreDropped(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const count, maxMissed = 100, 12 // 1 ms apart, and three links of 4 ms
		c := newTrio(t, "")
		service := c.nodes[2].connectRaw("SUB echo 1\r\n")
		c.nodes[0].stopWithLateRequest()
		time.Sleep(100 * time.Millisecond)
		go func() {
			for i := range count {
				fmt.Fprintf(service, "PUB _INBOX.a.1 3\r\n#%02d\r\n", i)
				time.Sleep(time.Millisecond)
			}
		}()
		time.Sleep(count/2*time.Millisecond + 500*time.Microsecond)
		parts := regexp.MustCompile(`#\d\d`).FindAllString(c.nodes[1].connectRaw(subscribeToInbox).read(time.Second), -1)
		isInOrder := slices.IsSorted(parts) && len(slices.Compact(slices.Clone(parts))) == len(parts)
		if !isInOrder || len(parts) < count-maxMissed {
			t.Errorf("the client gets %v", parts)
		}
	})
}

// The client has had its response, and gives the inbox up as it leaves. The stop does not wait for that inbox once the
// client is back. [C-28]
func TestStopDoesNotWaitForAnAbandonedInbox(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, "")
		serve(c.nodes[2].connect(), "echo", "", 0)
		before := c.nodes[0].connectRaw(subscribeToInbox + "SUB _INBOX.b 2\r\nPUB echo _INBOX.b 0\r\n\r\n")
		time.Sleep(time.Second)
		go func() {
			before.read(time.Minute)
			before.Close()
			c.nodes[1].connectRaw(subscribeToInbox)
		}()
		if took := c.nodes[0].timeStop((*server.Server).DrainAndShutdown); took > time.Second {
			t.Errorf("the stop takes %v", took)
		}
	})
}

// slowReader is the connection of a client that seldom gets the processor.
type slowReader struct {
	net.Conn
	server *server.Server
}

func (c *slowReader) InProcessConn() (_ net.Conn, err error) {
	c.Conn, err = c.server.InProcessConn()
	return c, err
}

func (c *slowReader) Read(b []byte) (int, error) {
	time.Sleep(150 * time.Millisecond)
	return c.Conn.Read(b)
}

// With TLS 1.2, nats.go discards the data that it reads together with the end of the stream. [C-28]
func TestSlowReaderGetsItsLastMessageOverTLS(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ca := harness.NewAuthority(t)
		cert, key := ca.Issue(t, "server", "")
		c := newTrio(t, fmt.Sprintf("tls {cert_file: %q, key_file: %q}\n", cert, key))
		leaving := c.nodes[0]
		config := ca.ClientTLSConfig()
		config.MaxVersion = tls.VersionTLS12
		nc := leaving.connect(nats.InProcessServer(&slowReader{server: leaving.server}), nats.Secure(config), nats.NoReconnect())
		news := make(chan *nats.Msg, 1)
		testutil.Must(nc.ChanSubscribe("news", news))
		testutil.Check(t, nc.Flush())
		leaving.connectRaw("PUB news 0\r\n\r\n")
		time.Sleep(time.Millisecond)
		leaving.server.DrainAndShutdown()
		if len(news) == 0 {
			t.Error("the message is lost")
		}
	})
}
