package security_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const (
	loginSubject = "$SYS.REQ.USER.AUTH"
	loginInboxes = "$SYS._INBOX.>"
	// loginMarker is published after the logins, so that a listener knows when it has heard everything.
	loginMarker = "marker"
)

var loginIssuer = testutil.Must(nkeys.CreateAccount())

// loginAccounts returns the accounts of these tests, with further settings of APP and OTHER. All passwords are "pw".
func loginAccounts(app, other string) string {
	return fmt.Sprintf(`
		system_account: SYS
		accounts {
			APP { users: [{user: service, password: pw}, {user: link, password: pw}, {user: plain, password: pw}], %s }
			OTHER { users: [{user: other, password: pw}], %s }
			SYS { users: [{user: admin, password: pw}] }
		}
	`, app, other)
}

// calloutBlock returns a callout whose service is in the account.
func calloutBlock(account, authUsers string) string {
	return fmt.Sprintf("authorization { timeout: 10, auth_callout { issuer: %s, account: %q, auth_users: [%s] } }\n",
		testutil.Must(loginIssuer.PublicKey()), account, authUsers)
}

// appWithCallout is a server whose callout service shares its account with the applications.
var appWithCallout = loginAccounts("", "") + calloutBlock("APP", "service, link")

func logIn(t *testing.T, srv harness.Server, user string, options ...nats.Option) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, append(options, nats.UserInfo(user, "pw"), nats.Timeout(20*time.Second))...)
}

// loginService admits everybody to one account.
type loginService struct {
	account   string      // APP if empty
	subject   string      // loginSubject if empty
	queue     string      // of the subscription
	header    nats.Header // of the responses
	responder *nats.Conn  // sends the responses; the subscriber if nil
	requests  atomic.Int64
}

func (s *loginService) run(t *testing.T, nc *nats.Conn) *loginService {
	t.Helper()
	testutil.Must(nc.QueueSubscribe(cmp.Or(s.subject, loginSubject), s.queue, func(m *nats.Msg) {
		s.requests.Add(1)
		request, err := jwt.DecodeAuthorizationRequestClaims(string(m.Data))
		if err != nil {
			t.Errorf("the service got %q: %v", m.Data, err)
			return
		}
		user := jwt.NewUserClaims(request.UserNkey)
		user.Audience = cmp.Or(s.account, "APP")
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Jwt = request.Server.ID, testutil.Must(user.Encode(loginIssuer))
		data := []byte(testutil.Must(response.Encode(loginIssuer)))
		if err := cmp.Or(s.responder, nc).PublishMsg(&nats.Msg{Subject: m.Reply, Header: s.header, Data: data}); err != nil {
			t.Errorf("respond: %v", err)
		}
	}))
	harness.Flush(t, nc)
	return s
}

// eavesdrop subscribes in all ways that could yield login traffic, or take a request from the queue group "q". The
// result checks that nothing has arrived before a marker from the given client.
func eavesdrop(t *testing.T, nc *nats.Conn) (check func(from *nats.Conn)) {
	t.Helper()
	subs := []*nats.Subscription{harness.Subscribe(t, nc, ">")}
	for _, subject := range []string{loginSubject, loginInboxes, "$SYS.>", "*.*.*.*"} {
		subs = append(subs, harness.Subscribe(t, nc, subject), harness.QueueSubscribe(t, nc, subject, "q"))
	}
	return func(from *nats.Conn) {
		t.Helper()
		harness.AwaitDelivery(t, from, nc, loginMarker)
		expectNoLogins(t, subs...)
	}
}

// expectNoLogins checks the messages that are pending.
func expectNoLogins(t *testing.T, subs ...*nats.Subscription) {
	t.Helper()
	for _, sub := range subs {
		for n, _, _ := sub.Pending(); n > 0; n-- {
			m := harness.Next(t, sub)
			if text := m.Subject + string(m.Data); strings.Contains(text, loginSubject) || strings.Contains(text, "$SYS._INBOX._") {
				t.Errorf("a subscription to %q got a message on %q: %.200s", sub.Subject, m.Subject, m.Data)
			}
		}
	}
}

// logInOften has enough logins for each member of a queue group to be chosen.
func logInOften(t *testing.T, srv harness.Server) {
	t.Helper()
	for range 12 {
		logIn(t, srv, "visitor").Close()
	}
}

const leafListener = `leafnodes { listen: "127.0.0.1:-1" }` + "\n"

func remoteTo(hub harness.Server, user string) string {
	return fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s:pw@%s", account: APP}] }`+"\n", user, hub.LeafAddr())
}

// loginTopologies start a server that asks the callout, and one for the service. The latter may be the same.
var loginTopologies = map[string]func(t *testing.T) (asking, serving harness.Server){
	"one server": func(t *testing.T) (_, _ harness.Server) {
		srv := harness.StartEmbedded(t, appWithCallout)
		return srv, srv
	},
	"cluster": func(t *testing.T) (_, _ harness.Server) {
		servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(int) string { return appWithCallout })
		return servers[0], servers[1]
	},
	"gateway": func(t *testing.T) (_, _ harness.Server) {
		a, b := harness.FreeAddr(t), harness.FreeAddr(t)
		const block = `gateway { name: %s, listen: %q, gateways: [{name: A, url: "nats://%s"}, {name: B, url: "nats://%s"}] }`
		return harness.StartEmbedded(t, appWithCallout+fmt.Sprintf(block, "A", a, a, b)),
			harness.StartEmbedded(t, appWithCallout+fmt.Sprintf(block, "B", b, a, b))
	},
	"leafnode": func(t *testing.T) (_, _ harness.Server) {
		hub := harness.StartEmbedded(t, appWithCallout+leafListener)
		return hub, harness.StartEmbedded(t, appWithCallout+remoteTo(hub, "link"))
	},
}

// Wherever the service is, and however it subscribes, it gets every request, and the account's other users get nothing.
//
func TestOnlyAuthUsersHearLogins(t *testing.T) {
	for name, start := range loginTopologies {
		for _, subject := range []string{loginSubject, "$SYS.REQ.*.AUTH"} {
			t.Run(name+" "+subject, func(t *testing.T) {
				harness.Simulate(t, func(t *testing.T) {
					asking, serving := start(t)
					service := logIn(t, serving, "service")
					(&loginService{subject: subject, queue: "q"}).run(t, service)
					near, far := logIn(t, asking, "near"), logIn(t, serving, "far")
					checkNear, checkFar := eavesdrop(t, near), eavesdrop(t, far)
					harness.AwaitDelivery(t, near, far, "ready")
					logInOften(t, asking)
					checkNear(service)
					checkFar(near)
				})
			})
		}
	}
}

// A server whose only members of the service's queue group are other users is never chosen.
func TestQueueMemberOnOtherServerTakesNoLogin(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(int) string { return appWithCallout })
		s := (&loginService{queue: "q"}).run(t, logIn(t, servers[0], "service"))
		near, far := logIn(t, servers[0], "near"), logIn(t, servers[1], "far")
		check := eavesdrop(t, far)
		harness.AwaitDelivery(t, near, far, "ready")
		before := s.requests.Load()
		logInOften(t, servers[0])
		if got := s.requests.Load() - before; got != 12 {
			t.Errorf("the service got %d requests for 12 logins", got)
		}
		check(near)
	})
}

// A server of the cluster that has no callout learns the auth users from the request.
func TestServerWithoutCalloutGuardsLogins(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		configs := []string{appWithCallout, loginAccounts("", "")}
		servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string { return configs[i] })
		check := eavesdrop(t, logIn(t, servers[1], "plain"))
		(&loginService{queue: "q"}).run(t, logIn(t, servers[1], "service"))
		logInOften(t, servers[0])
		check(logIn(t, servers[0], "near"))
	})
}

// The callout's account may be the global or the system account.
func TestLoginsInGlobalAndSystemAccount(t *testing.T) {
	for account, config := range map[string]string{
		"$G":  strings.Replace(calloutBlock("$G", "admin"), "timeout", "users: [{user: admin, password: pw}], timeout", 1),
		"SYS": loginAccounts("", "") + calloutBlock("SYS", "admin"),
	} {
		t.Run(account, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(int) string { return config })
				service := logIn(t, servers[1], "admin")
				(&loginService{account: account, queue: "q"}).run(t, service)
				check := eavesdrop(t, logIn(t, servers[1], "far"))
				logInOften(t, servers[0])
				check(service)
			})
		})
	}
}

// Login traffic crosses a leafnode connection only if its user is an auth user, whichever side has dialed. A server
// without a callout does not know the service, so it passes a request to those who ask for exactly its subject.
func TestLoginsCrossOnlyLeafnodesOfAuthUsers(t *testing.T) {
	const hubListener = `leafnodes { listen: "127.0.0.1:-1", authorization { users: [
		{user: link, password: pw, account: APP}, {user: plain, password: pw, account: APP}] } }`
	start := func(t *testing.T, hubAsks bool, user string) (asking, other harness.Server) {
		if hubAsks {
			listener := map[string]string{"link": leafListener, "plain": hubListener}[user]
			hub := harness.StartEmbedded(t, appWithCallout+listener)
			return hub, harness.StartEmbedded(t, loginAccounts("", "")+remoteTo(hub, user))
		}
		hub := harness.StartEmbedded(t, loginAccounts("", "")+leafListener)
		return harness.StartEmbedded(t, appWithCallout+remoteTo(hub, user)), hub
	}
	for name, hubAsks := range map[string]bool{"hub asks": true, "edge asks": false} {
		t.Run(name+" over the link of an auth user", func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				asking, other := start(t, hubAsks, "link")
				service := logIn(t, other, "service")
				all := harness.Subscribe(t, service, ">")
				new(loginService).run(t, service)
				harness.AwaitDelivery(t, logIn(t, asking, "near"), service, loginMarker)
				expectNoLogins(t, all)
			})
		})
		t.Run(name+" beside the link of another user", func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				asking, other := start(t, hubAsks, "plain")
				service, far := logIn(t, asking, "service"), logIn(t, other, "plain")
				(&loginService{queue: "q"}).run(t, service)
				check := eavesdrop(t, far)
				harness.AwaitDelivery(t, service, far, "ready")
				logInOften(t, asking)
				check(service)
				harness.AwaitLog(t, asking, "gets no login requests", "add that user to auth_users")

				harness.Publish(t, far, loginSubject, "forged") // the service would fail the test
				harness.AwaitDelivery(t, far, service, loginMarker)
			})
		})
	}
}

// No stream, stream import, mapping or trace passes login traffic on.
func TestLoginsAreNotPassedOn(t *testing.T) {
	accounts := loginAccounts(`jetstream: on, exports: [{stream: ">"}], msg_trace: {dest: traces}
			mappings: {"$SYS._INBOX.>": "mapped.>"}, imports: [{service: {account: OTHER, subject: "$SYS.*.*.*"}}]`,
		`imports: [{stream: {account: APP, subject: ">"}, prefix: app}], exports: [{service: "$SYS.*.*.*"}]`)
	srv := harness.StartEmbedded(t, accounts+calloutBlock("APP", "service, other")+fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	service, importer := logIn(t, srv, "service"), logIn(t, srv, "other")
	js := testutil.Must(service.JetStream())
	testutil.Must(js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{loginSubject, loginInboxes}, NoAck: true}))
	imported, traces := harness.Subscribe(t, importer, ">"), harness.Subscribe(t, service, "traces")
	for _, header := range []nats.Header{
		{"Nats-Trace-Dest": {"traces"}},
		{"traceparent": {"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}},
	} {
		nc := logIn(t, srv, "service")
		(&loginService{header: header}).run(t, nc)
		logIn(t, srv, "visitor")
		nc.Close()
		harness.WaitUntil(t, "the service is gone", func() bool { return len(harness.Connz(t, srv, "user=service")) == 1 })
	}
	harness.Flush(t, importer)
	expectNoLogins(t, imported)
	harness.ExpectNothing(t, service, traces)
	if n := testutil.Must(js.StreamInfo("S")).State.Msgs; n > 0 {
		t.Errorf("the stream has stored %d messages", n)
	}
}

// A watch reports no login traffic, on the service's server or on the asking one.
func TestWatchReportsNoLogins(t *testing.T) {
	config := loginAccounts("", "") + calloutBlock("APP", "service, admin")
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string { return fmt.Sprintln("server_name:", "s"+fmt.Sprint(i)) + config })
	service := logIn(t, servers[1], "service")
	new(loginService).run(t, service)
	visitor := logIn(t, servers[0], "visitor")
	watch := harness.StartCommand(t, "trace", "watch", ">", "--account", "APP", "--server", servers[1].URL(), "--user", "admin", "--password", "pw")
	watch.AwaitOutput(t, "Watching ")
	logIn(t, servers[0], "visitor")
	harness.AwaitDelivery(t, service, visitor, loginMarker)
	watch.AwaitOutput(t, loginMarker)
	if out := watch.Stdout(); strings.Contains(out, "$SYS") {
		t.Errorf("the watch reports:\n%s", out)
	}
}

// An MQTT client gets no login traffic, even as an auth user.
func TestDevicesHearNoLogins(t *testing.T) {
	srv := harness.StartEmbedded(t, loginAccounts("jetstream: on", "")+calloutBlock("APP", "service")+
		fmt.Sprintf(`server_name: s, mqtt { listen: "127.0.0.1:-1" }, jetstream { store_dir: %q }`, t.TempDir()))
	(&loginService{queue: "q"}).run(t, logIn(t, srv, "service"))
	var devices []*harness.Device
	for _, user := range []string{"service", "visitor"} {
		d := harness.ConnectDevice(t, srv, harness.MQTTOptions{Version: 5, ID: user, User: user, Password: "pw"})
		for _, filter := range []string{"#", "$SYS/REQ/#", "$SYS/_INBOX/#", "$SYS/REQ/USER/AUTH", "$share/q/$SYS/REQ/USER/AUTH"} {
			d.TrySubscribe(filter, 1)
		}
		devices = append(devices, d)
	}
	logInOften(t, srv)
	for _, d := range devices {
		d.ExpectNothing()
	}
}

// Only servers send requests, and only auth users respond.
func TestLoginsAreNotForged(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		accounts := loginAccounts(fmt.Sprintf(`exports: [{service: %[1]q}], mappings: {mapped: %[1]q}
			imports: [{stream: {account: OTHER, subject: streamed}, to: %[1]q}]`, loginSubject),
			fmt.Sprintf(`imports: [{service: {account: APP, subject: %q}, to: imported}], exports: [{stream: streamed}]`, loginSubject))
		srv := harness.StartEmbedded(t, accounts+calloutBlock("APP", "service, other"))
		service := logIn(t, srv, "service")
		s := new(loginService).run(t, service)
		quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
		visitor, importer := logIn(t, srv, "visitor", quiet), logIn(t, srv, "other")
		heard := harness.Subscribe(t, service, "$SYS.>")
		harness.Publish(t, visitor, "$SYS._INBOX._1234567.12345678", "forged")
		if err := visitor.LastError(); err == nil || !strings.Contains(err.Error(), "$SYS._INBOX") {
			t.Errorf("the forged response gives the error %v", err)
		}
		harness.Publish(t, visitor, loginSubject, "forged")
		harness.Publish(t, visitor, "mapped", "forged")
		harness.Publish(t, importer, "imported", "forged")
		harness.Publish(t, importer, "streamed", "forged")
		harness.ExpectNothing(t, service, heard)
		if n := s.requests.Load(); n != 1 {
			t.Errorf("the service got %d requests for one login", n)
		}
	})
}

// These services work with nats-server too.
func TestKindsOfLoginService(t *testing.T) {
	imports := fmt.Sprintf(`imports: [{service: {account: OTHER, subject: login}, to: %q}]`, loginSubject)
	for name, run := range map[string]func(t *testing.T) harness.Server{
		"responds on another server": func(t *testing.T) harness.Server {
			asking, serving := loginTopologies["cluster"](t)
			responder := logIn(t, serving, "link")
			harness.AwaitDelivery(t, responder, logIn(t, asking, "link"), "ready")
			(&loginService{responder: responder}).run(t, logIn(t, asking, "service"))
			return asking
		},
		"has allow_responses": func(t *testing.T) harness.Server {
			limited := fmt.Sprintf("user: service, permissions: {subscribe: %q, allow_responses: true}", loginSubject)
			srv := harness.StartEmbedded(t, strings.Replace(appWithCallout, "user: service", limited, 1))
			new(loginService).run(t, logIn(t, srv, "service"))
			return srv
		},
		"is imported": func(t *testing.T) harness.Server {
			srv := harness.StartEmbedded(t, loginAccounts(imports, "exports: [{service: login}]")+calloutBlock("APP", "other"))
			(&loginService{subject: "login"}).run(t, logIn(t, srv, "other"))
			return srv
		},
		"is exported to the account of a leafnode": func(t *testing.T) harness.Server {
			accounts := loginAccounts(fmt.Sprintf(`imports: [{service: {account: OTHER, subject: %q}}]`, loginSubject),
				fmt.Sprintf(`exports: [{service: %q}]`, loginSubject))
			hub := harness.StartEmbedded(t, accounts+calloutBlock("OTHER", "other, link")+leafListener)
			new(loginService).run(t, logIn(t, hub, "other"))
			return harness.StartEmbedded(t, appWithCallout+remoteTo(hub, "link"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) { logIn(t, run(t), "visitor") })
		})
	}
}

// A reload applies to the subscriptions that exist, on all servers. [A-24] [C-18]
func TestReloadChangesWhoHearsLogins(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		first := harness.StartEmbedded(t, appWithCallout+harness.Cluster{}.String())
		cluster := harness.Cluster{}.WithRoutesTo(first).String()
		second := harness.StartEmbedded(t, loginAccounts("", "")+cluster)
		reload := func(callout string, n int) {
			second.Reload(t, loginAccounts("", "")+callout+cluster)
			harness.WaitUntil(t, "the reload", func() bool { return strings.Count(second.Log(), "Reloaded server configuration") == n })
		}
		expectInterest := func(want bool) {
			t.Helper()
			harness.WaitUntil(t, fmt.Sprint("the interest is ", want), func() bool { return harness.HasInterest(t, first, loginSubject) == want })
		}
		check := eavesdrop(t, logIn(t, second, "plain"))
		expectInterest(true)
		reload(calloutBlock("APP", "link"), 1)
		expectInterest(false)

		reload("", 2)
		expectInterest(true)
		s := (&loginService{subject: "$SYS.REQ.>", queue: "q"}).run(t, logIn(t, second, "service"))
		reload(calloutBlock("APP", "service"), 3)
		logInOften(t, first)
		check(logIn(t, first, "link"))

		before := s.requests.Load()
		reload(calloutBlock("APP", "link"), 4)
		expectInterest(false)
		(&loginService{queue: "q"}).run(t, logIn(t, second, "link"))
		logInOften(t, second)
		if n := s.requests.Load() - before; n > 0 {
			t.Errorf("the former auth user got %d requests", n)
		}
	})
}

// A login waits for a missing service until the timeout, or until the server shuts down.
func TestLoginWaitsForService(t *testing.T) {
	begin := func(t *testing.T) (harness.Server, *harness.Wire) {
		srv := harness.StartEmbedded(t, appWithCallout)
		w := harness.OpenWire(t, srv)
		w.Send(t, `CONNECT {"user":"visitor","pass":"pw","verbose":false}|PING|`)
		return srv, w
	}
	t.Run("it comes", func(t *testing.T) {
		harness.Simulate(t, func(t *testing.T) {
			srv, w := begin(t)
			service := logIn(t, srv, "service")
			new(loginService).run(t, service)
			w.ExpectLines(t, "PONG")
		})
	})
	t.Run("it does not come", func(t *testing.T) {
		harness.Simulate(t, func(t *testing.T) {
			srv := harness.StartEmbedded(t, appWithCallout)
			start := time.Now()
			_, err := harness.Dial(srv, nats.UserInfo("visitor", "pw"), nats.Timeout(time.Minute))
			if waited := time.Since(start); !errors.Is(err, nats.ErrAuthorization) || waited.Round(time.Second) != 10*time.Second {
				t.Errorf("after %v: %v", waited, err)
			}
			harness.AwaitLog(t, srv, "no authorization service listens")
		})
	})
	t.Run("the server shuts down", func(t *testing.T) {
		harness.Simulate(t, func(t *testing.T) {
			srv, _ := begin(t)
			logIn(t, srv, "service")
			start := time.Now()
			srv.Stop(t)
			if waited := time.Since(start); waited > 5*time.Second {
				t.Errorf("the shutdown took %v", waited)
			}
		})
	})
	t.Run("the callout is removed", func(t *testing.T) {
		harness.Simulate(t, func(t *testing.T) {
			srv := harness.StartEmbedded(t, appWithCallout)
			refused := make(chan error)
			go func() {
				_, err := harness.Dial(srv, nats.UserInfo("visitor", "pw"), nats.Timeout(time.Minute))
				refused <- err
			}()
			nc := logIn(t, srv, "service")
			srv.Reload(t, loginAccounts("", ""))
			harness.AwaitLog(t, srv, "Reloaded server configuration")
			requests := harness.Subscribe(t, nc, loginSubject)
			if err := <-refused; err == nil {
				t.Error("the visitor is admitted")
			}
			harness.ExpectNothing(t, nc, requests)
		})
	})
}
