package simulation

// This file applies the remedies for a consumer whose last client the server has disconnected. [I-17]

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectDeparture checks that a new job waits because the last client has gone for the given reason.
func (s *scene) expectDeparture(why drops.Closing, remedy string) {
	s.t.Helper()
	s.publish(1)
	time.Sleep(2 * time.Second)
	s.expect(api.CauseNoClient, "Its last client", why.Remedy(), remedy)
}

// openWire returns a connection of the user app that has sent the given lines, and reads nothing.
func (n *node) openWire(lines string) net.Conn {
	conn := testutil.Must(n.server.InProcessConn())
	n.t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	testutil.Must(conn.Write([]byte(`CONNECT {"user":"app","pass":"x","verbose":false}` + "\r\n" + lines + "\r\n")))
	synctest.Wait()
	return conn
}

// A worker that speaks the protocol itself handles one job, and is then disconnected.
func TestRemediesForFaultyClientsWork(t *testing.T) {
	const config = `jetstream: enabled, ping_interval: "10s"
		accounts { APP { jetstream: enabled, users: [{user: app, password: x}], limits: {max_subscriptions: «50→99»} } }`
	for why, c := range map[drops.Closing]struct {
		remedy  string
		provoke func(s *scene, worker net.Conn)
		prepare func(*scene) // the restarted worker
	}{
		drops.ClosedStale: {remedy: "Restart the client unless it connects again", provoke: func(*scene, net.Conn) { time.Sleep(time.Minute) }},
		drops.ClosedProtocol: {remedy: "Correct the client, and restart it", provoke: func(s *scene, worker net.Conn) {
			testutil.Must(worker.Write([]byte("NONSENSE\r\n")))
			synctest.Wait()
			if !s.log.Has("Unknown Protocol Operation") {
				s.t.Error("the log does not say how the protocol was violated")
			}
		}},
		drops.ClosedKicked: {remedy: "and restart the client", provoke: func(s *scene, _ net.Conn) {
			var page struct{ Connections []struct{ CID uint64 } }
			s.readPage("/connz", &page)
			testutil.Check(s.t, s.server.DisconnectClientByID(page.Connections[len(page.Connections)-1].CID))
		}},
		drops.ClosedMaxSubscriptions: {
			remedy: "Raise the limit on subscriptions or use fewer, and restart the client", prepare: useUpSubscriptions,
			provoke: func(s *scene, worker net.Conn) {
				for i := range 50 {
					testutil.Must(fmt.Fprintf(worker, "SUB other x%d\r\n", i))
				}
				synctest.Wait()
				s.reload(beforeRemedy(config))
			},
		},
	} {
		t.Run(string(why), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, afterRemedy(config)).nodes[0]
				s := newScene(n, n, nil, object{"ack_wait": time.Second})
				s.publish(1)
				worker := n.openWire("SUB in 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.S.c in 1\r\n1")
				go io.Copy(io.Discard, worker)
				synctest.Wait()
				c.provoke(s, worker)
				s.expectDeparture(why, c.remedy)
				n.reload(afterRemedy(config))
				s.startWorker(n, "app", c.prepare)
				s.expectFlow()
			})
		})
	}
}

func TestRemedyForShutdownWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newCluster(t).nodes
		s := newScene(nodes[0], nodes[0], nil, nil)
		home := nodes[1]
		s.startWorker(home, "app", nil)
		s.expectFlow()
		home.server.LameDuckShutdown()
		home.stop()
		s.publish(1)
		time.Sleep(2 * time.Second)
		s.expect(api.CauseHealthy) // the worker gets its time to reconnect
		time.Sleep(2 * time.Minute)
		s.expectDeparture(drops.ClosedShutdown, "let it try all servers without a limit")

		home.start()
		time.Sleep(noticeTime)
		s.nc = testutil.Must(nats.Connect("", nats.InProcessServer(firstRunning{home, nodes[2]}), nats.UserInfo("app", "x"), nats.MaxReconnects(-1)))
		defer s.nc.Close()
		s.expectFlow()
		home.server.Shutdown()
		time.Sleep(noticeTime)
		s.expectFlow()
	})
}

// authority issues the JWTs of a server in operator mode.
type authority struct {
	operator, account nkeys.KeyPair
	config            string // that a reload cannot change; it admits clients without a JWT
	accountExpires    int64  // in Unix seconds; 0 for never
}

func newAuthority() authority {
	a := authority{operator: testutil.Must(nkeys.CreateOperator()), account: testutil.Must(nkeys.CreateAccount())}
	system, guest := publicKey(testutil.Must(nkeys.CreateAccount())), jwt.NewUserClaims(publicKey(testutil.Must(nkeys.CreateUser())))
	guest.BearerToken = true
	a.config = fmt.Sprintf(
		"jetstream: enabled, operator: %q, system_account: %q, default_sentinel: %q, resolver: MEMORY, resolver_preload {%[2]s: %[4]q, @ACCOUNT}",
		testutil.Must(jwt.NewOperatorClaims(publicKey(a.operator)).Encode(a.operator)), system, testutil.Must(guest.Encode(a.account)),
		testutil.Must(jwt.NewAccountClaims(system).Encode(a.operator)))
	return a
}

func publicKey(pair nkeys.KeyPair) string { return testutil.Must(pair.PublicKey()) }

// configure returns the configuration of a server whose account has revoked the given users.
func (a authority) configure(revoked ...nkeys.KeyPair) string {
	account := jwt.NewAccountClaims(publicKey(a.account))
	account.Limits.DiskStorage, account.Expires = -1, a.accountExpires
	for _, user := range revoked {
		account.Revoke(publicKey(user))
	}
	return strings.Replace(a.config, "@ACCOUNT", fmt.Sprintf("%s: %q", account.Subject, testutil.Must(account.Encode(a.operator))), 1)
}

// issueCredentials returns credentials that are valid for a minute.
func (a authority) issueCredentials(user nkeys.KeyPair) nats.Option {
	claims := jwt.NewUserClaims(publicKey(user))
	claims.Expires = time.Now().Add(time.Minute).Unix()
	return nats.UserJWTAndSeed(testutil.Must(claims.Encode(a.account)), string(testutil.Must(user.Seed())))
}

func TestRemediesForCredentialsWork(t *testing.T) {
	for name, c := range map[string]struct {
		why      drops.Closing
		remedy   string
		reissues bool // otherwise the revocation is lifted
	}{
		"expired":  {drops.ClosedUserExpired, "Issue new credentials for its user", true},
		"reissued": {drops.ClosedRevoked, "Issue new credentials", true},
		"lifted":   {drops.ClosedRevoked, "or lift the revocation", false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				a := newAuthority()
				n, user := newSystem(t, a.configure()).nodes[0], testutil.Must(nkeys.CreateUser())
				s, credentials := newScene(n, n, nil, nil), a.issueCredentials(user)
				work := func() {
					s.nc = testutil.Must(nats.Connect("", nats.InProcessServer(n.server), credentials, nats.NoReconnect(), ignoreErrors))
					t.Cleanup(s.nc.Close)
					s.expectFlow()
				}
				work()
				if c.why == drops.ClosedRevoked {
					n.reload(a.configure(user))
				} else {
					time.Sleep(time.Minute)
				}
				s.expectDeparture(c.why, c.remedy)
				if c.reissues {
					credentials = a.issueCredentials(user)
				} else {
					n.reload(a.configure())
				}
				work()
			})
		})
	}
}

// No user of an expired account can ask, but the operator can.
func TestRemedyForExpiredAccountWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newAuthority()
		a.accountExpires = time.Now().Add(time.Minute).Unix()
		n := newSystem(t, a.configure()).nodes[0]
		s := newScene(n, n, nil, nil)
		for _, nc := range []*nats.Conn{n.client, s.nc} {
			nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // both are told of the expiry
		}
		s.expectFlow()
		s.publish(1)
		time.Sleep(2 * time.Minute)
		stuck := testutil.Must(n.server.MonitorSnapshot()).Jsz.Causes.Stuck
		if len(stuck) != 1 || !strings.Contains(fmt.Sprint(stuck), "Renew the account's JWT, and restart the client") {
			t.Fatalf("got %+v", stuck)
		}
		a.accountExpires = 0
		n.reload(a.configure())
		n.client = n.connectAs("operator")
		s.expect(api.CauseNoClient, "Its last client", "the account's JWT has expired")
		s.startWorker(n, "app", nil)
		s.expectFlow()
	})
}

// The leader cannot see whether a client of another server is still connected.
func TestRemedyForDistantSilentClientWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newCluster(t).nodes
		s := newScene(nodes[0], nodes[1], nil, nil)
		s.publish(3)
		s.hold()
		time.Sleep(2 * time.Minute)
		s.expect(api.CauseNoClient, "and restart it. If it no longer runs, start it")
		s.startWorker(s.node, "app", nil)
		s.expectFlow()
	})
}
