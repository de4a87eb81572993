package tracing_test

// This file applies the remedies for subscribers that the server has disconnected, and for links that are down. [I-1]
// [I-24]

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/testkit/rawclient"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/server"
)

// subscribeAndHang adds a subscriber that reads nothing after the server's INFO.
func (r *remedyRun) subscribeAndHang() net.Conn {
	nc, err := r.to.srv.InProcessConn()
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = nc.Close() }) // the server may have closed it
	if _, err := bufio.NewReader(nc).ReadString('\n'); err != nil {
		r.t.Fatal(err)
	}
	r.receiver = &client{Client: rawclient.Connect(unreadConn{nc}, "sub", "A2", "x")}
	r.receiver.Send("SUB news 1")
	return nc
}

// unreadConn keeps a client from reading its connection.
type unreadConn struct{ net.Conn }

func (unreadConn) Read([]byte) (int, error) { return 0, io.EOF }

func (r *remedyRun) kickSubscriber() {
	conns, err := r.to.srv.Connz(&server.ConnzOptions{})
	if err != nil {
		r.t.Fatal(err)
	}
	for _, c := range conns.Conns {
		if c.Name != "sub" {
			continue
		}
		if err := r.to.srv.DisconnectClientByID(c.Cid); err != nil {
			r.t.Fatal(err)
		}
	}
}

func TestRemediesForDisconnectionsWork(t *testing.T) {
	for name, c := range map[string]*remedyCase{
		"max_payload": {
			remedy: "Make its messages smaller or raise the limit, and restart the client", server: "max_payload: 4096",
			spoil: func(r *remedyRun) { r.receiver.Send("PUB big 5000") },
		},
		"protocol": {remedy: "Correct the client, and restart it", spoil: func(r *remedyRun) { r.receiver.Send("NONSENSE") }},
		"kicked":   {remedy: "Find out why it was kicked, and restart the client", spoil: (*remedyRun).kickSubscriber},
		"removed user": {
			remedy: "Restore its user", subscriberUser: "A3", subscriber: "«→}, { user: A3, password: x»", breaksByReload: true,
		},
		"max_subscriptions": {
			remedy: "Raise the limit on subscriptions", account: "limits: { max_subscriptions: «1→2» }", breaksByReload: true,
			prepare: (*remedyRun).subscribeTwice, apply: (*remedyRun).subscribeTwice,
		},
		"max_connections": {
			remedy: "raise its max_connections", account: "limits: { max_connections: «4→10» }",
			spoil: func(r *remedyRun) {
				r.receiver.Close()
				synctest.Wait()
				connectInProcess(r.t, r.to.srv, "A", "rival")
				awaitIdle()
				r.subscribeAgain()
			},
		},
		"stale": {
			remedy: "Check whether the client hangs", server: `ping_interval: "1s"`,
			prepare: func(r *remedyRun) { go io.Copy(io.Discard, r.subscribeAndHang()) }, spoil: func(*remedyRun) { awaitIdle() },
		},
		"slow": {
			remedy: "Make the client read faster", server: `write_deadline: "1s"`, size: 1 << 20,
			prepare: func(r *remedyRun) { r.subscribeAndHang() }, spoil: func(r *remedyRun) { r.arrives() },
		},
	} {
		if c.apply == nil {
			c.apply = (*remedyRun).subscribeAgain
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.check) })
	}
}

// The publisher is on the second server, which has the mistake in its file unless isInFirst is set.
func TestRemediesForOutagesWork(t *testing.T) {
	asLeafnode := func(first, second *node) { second.dial(first, "") }
	asCluster := func(first, second *node) { joinCluster("C", first, second) }
	asGateways := func(first, second *node) {
		first.cluster = "C"
		first.hasGateways = true
		second.cluster = "D"
		second.hasGateways = true
	}
	asLeafnodeOfCluster := func(first, second *node) {
		joinCluster("C", first)
		joinCluster("D", second)
		second.dial(first, "")
	}
	for name, c := range map[string]struct {
		remedy       string
		link         func(first, second *node)
		right, wrong string
		isInFirst    bool
	}{
		"address": {remedy: "correct its address", link: asLeafnode, right: "@10.0.0.1:7422", wrong: "@10.0.0.1:7423"},
		"port":    {remedy: "dial the port of the other server's", link: asLeafnodeOfCluster, right: "@10.0.0.1:7422", wrong: "@10.0.0.1:6222"},
		"TLS": {
			remedy: "check that both servers use TLS", link: asLeafnode, right: "account: A,", wrong: "account: A, tls { handshake_first: true },",
		},
		"max_leafnodes": {
			remedy: "raise max_leafnodes of the hub's account", link: asLeafnode, right: "A { users",
			wrong: "A { limits { max_leafnodes: 0 }, users", isInFirst: true,
		},
		"min_version": {
			remedy: "correct what the error names", link: asLeafnode, right: "leafnodes { ", wrong: `leafnodes { min_version: "99.0.0", `, isInFirst: true,
		},
		"cluster name":  {remedy: "the same cluster name, and restart", link: asCluster, right: "name: C,", wrong: "name: D,"},
		"hub's cluster": {remedy: "another cluster name, and restart", link: asLeafnodeOfCluster, right: "name: D,", wrong: "name: C,"},
		"server name":   {remedy: "each server its own server_name", link: asCluster, right: "server_name: second", wrong: "server_name: first"},
		"gateway name": {
			remedy: "in the gateway blocks", link: asGateways, right: "gateways: [{ name: D,",
			wrong: "reject_unknown_cluster: true, gateways: [{ name: E,", isInFirst: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSystem(t)
				first, second := s.addServer("first", "", ""), s.addServer("second", "", "")
				c.link(first, second)
				mistaken := second
				if c.isInFirst {
					mistaken = first
				}
				mistaken.edit = strings.NewReplacer(c.right, c.wrong)
				s.startAll()
				s.subscribe(first, "news")
				s.checkRemedy(second, c.remedy, func() {
					// A remedy that does not ask for a restart must work by a reload.
					mistaken.edit = nil
					if strings.Contains(s.explain(s.hostOf(second), "news").Remedy, "restart") {
						s.restart(s.hostOf(mistaken))
						s.subscribers = nil
						s.subscribe(first, "news")
					}
					awaitIdle()
				})
			})
		})
	}
}

func TestRemediesForAbsentServersWork(t *testing.T) {
	for remedy, isHubAway := range map[string]bool{"To bring that link up, start the other server": true, "Start that server if it has stopped": false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			away, other := s.addServer("away", "", ""), s.addServer("other", "", "")
			if isHubAway {
				other.dial(away, "")
			} else {
				away.dial(other, "")
			}
			s.startAll()
			s.subscribe(away, "news")
			// If the client were closed before the link, its subscription would be withdrawn first.
			link := simnet.PairOf(away.ip, other.ip)
			s.net.Cut(link, simnet.Reset)
			s.hostOf(away).srv.Shutdown()
			s.net.Heal(link)
			awaitIdle()
			s.checkRemedy(other, remedy, func() {
				s.startServer(s.hostOf(away))
				s.subscribers = nil
				s.subscribe(away, "news")
			})
		})
	}
}

func TestRemedyForLeafnodesOfOneNameWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub := s.addServer("hub", "", "")
		first, second := s.addServer("first", "", ""), s.addServer("second", "", "")
		first.dial(hub, "")
		second.dial(hub, "")
		second.edit = strings.NewReplacer("server_name: second", "server_name: first")
		s.startHost(hub)
		s.startHost(first)
		s.subscribe(first, "news")
		awaitIdle()
		s.startHost(second)
		synctest.Wait()
		s.checkRemedy(hub, "two leafnodes have the same name", func() {
			second.edit = nil
			s.restart(s.hostOf(second))
			awaitIdle()
		})
	})
}

func TestRemedyForStalledHubWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		leaf, hub := s.addServer("leaf", "", ""), s.addServer("hub", "", "")
		leaf.dial(hub, "")
		stalled, err := s.net.Host(hub.ip).Listen(hub.ip + ":7422")
		if err != nil {
			t.Fatal(err)
		}
		s.startHost(leaf)
		awaitIdle()
		if a := s.explain(s.hostOf(leaf), "news"); !strings.Contains(a.Remedy, "whether the other server is stalled") {
			t.Errorf("%+v", a)
		}
		_ = stalled.Close() // it has accepted nothing
		s.startHost(hub)
		s.subscribe(hub, "news")
		s.hostOf(leaf).clients["A"].Publish("news", "", payload)
		synctest.Wait()
		if len(s.subscribers[0].take()) == 0 {
			t.Error("the message is still lost")
		}
	})
}

// Something that is no server has the address of a route for a while.
func TestRemedyForFailedHandshakeWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		near, far := s.addServer("near", "", ""), s.addServer("far", "", "")
		joinCluster("C", near, far)
		l, err := s.net.Host(far.ip).Listen(far.ip + ":6222")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				fmt.Fprint(c, `INFO {"server_id":"X","server_name":"x","cluster":"C","auth_required":true}`+"\r\n")
				for lines := bufio.NewScanner(c); lines.Scan() && !strings.HasPrefix(lines.Text(), "INFO"); {
				}
				c.Close()
			}
		}()
		s.startHost(near)
		s.subscribe(near, "other")
		s.checkRemedy(near, "check the port, that both servers or neither use TLS", func() {
			l.Close()
			s.startHost(far)
			s.subscribers = nil
			s.subscribe(far, "news")
		})
	})
}

// The explanation comes before the leafnode's next attempt to connect has ended.
func TestRemediesForBrokenNetworkWork(t *testing.T) {
	for remedy, wasUp := range map[string]bool{"check the address, and the network to it": false, "look for the reason in the log of the other server": true} {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			hub, leaf := s.addServer("hub", "", ""), s.addServer("leaf", "", "")
			leaf.dial(hub, "")
			s.startHost(hub)
			s.subscribe(hub, "news")
			link := simnet.PairOf(hub.ip, leaf.ip)
			if wasUp {
				s.startHost(leaf)
				awaitIdle()
				s.net.Cut(link, simnet.Reset)
			} else {
				s.net.Cut(link, simnet.Silent)
				s.startHost(leaf)
			}
			synctest.Wait()
			s.checkRemedy(leaf, remedy, func() { s.net.Heal(link) })
		})
	}
}

// A hub remembers only the last subscriptions that it has refused a leafnode. The audit finds the earlier ones.
func TestRemediesForUntoldSubscriptionsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 20
		s := newSystem(t)
		hub, leaf := s.addServer("hub", fmt.Sprintf("limits { max_subscriptions: %d }", limit), ""), s.addServer("leaf", "", "")
		leaf.dial(hub, "")
		s.startAll()
		subscribeToMany := func(prefix string) {
			for i := range limit {
				s.hostOf(leaf).clients["A"].Send("SUB %[1]s.%[2]d %[1]s%[2]d", prefix, i)
			}
			awaitIdle()
		}
		isInAudit := func() bool {
			var all []*monitor.Interestz
			for _, h := range s.hosts {
				var response struct{ Data *monitor.Interestz }
				s.request(h, "SYS", "$SYS.REQ.SERVER."+h.srv.ID()+".INTERESTZ", "", &response)
				all = append(all, response.Data)
			}
			found, _ := monitor.CompareInterest(all)
			return slices.ContainsFunc(found, func(d monitor.InterestDifference) bool { return d.Subject == "news" })
		}
		subscribeToMany("before")
		s.subscribe(leaf, "news")
		s.checkRemedy(hub, "account's limits, or subs in its JWT, and make the leafnode reconnect", func() {
			subscribeToMany("after")
			if a := s.explain(s.hostOf(hub), "news"); a.Remedy != "If that lasts, run midge interest-audit." || !isInAudit() {
				t.Errorf("want the audit, and the subject in it, got %+v", a)
			}
			hub.edit = strings.NewReplacer(fmt.Sprint("max_subscriptions: ", limit), "max_subscriptions: 100")
			s.reload(s.nodes)
			s.net.ResetConns(simnet.PairOf(hub.ip, leaf.ip))
		})
		if isInAudit() {
			t.Error("the audit has the subject after the remedy")
		}
	})
}
