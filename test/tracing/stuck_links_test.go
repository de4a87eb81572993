package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// awaitConsumer waits until the consumer's pull requests arrive from a client's server.
func (s *fixture) awaitConsumer(nc *nats.Conn) {
	s.Helper()
	harness.WaitUntil(s, "the API is reachable", func() bool {
		_, err := nc.Request(s.prefix+"CONSUMER.INFO."+s.name+".c", nil, nats.DefaultTimeout)
		return err == nil
	})
}

// holdAndAck makes a client fetch and acknowledge a message, and returns the explanation, whose cause is ack_denied.
func (s *fixture) holdAndAck(nc *nats.Conn, phrases ...string) *api.ConsumerExplanation {
	s.Helper()
	s.consume("")
	s.publish("new", 1, 1)
	s.awaitConsumer(nc)
	msgs := s.fetch(nc, 1)
	s.await("the cause is ack_denied", func(x *api.ConsumerExplanation) bool {
		s.answer(nc, "+ACK", msgs...)
		return x.Cause == api.CauseAckDenied
	})
	return s.explain(api.CauseAckDenied, phrases...)
}

func domainConfig(t *testing.T, name string) string {
	return fmt.Sprintf("server_name: %s\njetstream { store_dir: %q, domain: %[1]s }\n", name, t.TempDir())
}

// [I-2]
func TestAcrossALeafnode(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, domainConfig(t, "hub")+stuckAccounts+`leafnodes { listen: "127.0.0.1:-1" }`)
	startLeaf := func(t *testing.T, name, user, remote, rest string) harness.Server {
		return harness.Start(t, domainConfig(t, name)+stuckAccounts+rest+
			fmt.Sprintf("\nleafnodes { remotes: [{url: \"nats://%s:%[1]s@%s\", account: SHOP, %s}] }", user, hub.LeafAddr(), remote))
	}
	onHub := func(t *testing.T, leaf harness.Server) *fixture {
		s := newFixture(t, connectAsClient(t, hub, "app"), leaf, "")
		s.prefix, s.flags = "$JS.hub.API.", append(s.flags, "--js-domain", "hub")
		return s
	}
	t.Run("deny_exports", func(t *testing.T) {
		s := onHub(t, startLeaf(t, "a", "app", `deny_exports: "$JS.ACK.>"`, ""))
		x := s.holdAndAck(connectAsClient(t, s.server, "app"), `"app-client" (user app, on a)`, "deny_exports")
		if x.Pending[0].ID != "o-1" {
			t.Errorf("pending: %+v", x.Pending)
		}
	})
	t.Run("leafnode_user", func(t *testing.T) {
		s := onHub(t, startLeaf(t, "b", "noack", "", ""))
		s.holdAndAck(connectAsClient(t, s.server, "app"), "permission of the leafnode's user")
	})
	t.Run("client_user", func(t *testing.T) {
		s := onHub(t, startLeaf(t, "c", "noget", "", ""))
		if x := s.holdAndAck(connectAsClient(t, s.server, "noack"), "(user noack, on c)"); !x.Redacted || x.Pending[0].Subject != "" {
			t.Errorf("the leafnode's user may not get messages: %+v", x)
		}
	})
	t.Run("pull_denied", func(t *testing.T) {
		s := onHub(t, hub)
		s.consume("")
		leaf := harness.Start(t, `authorization { users: [{user: app, password: app, permissions: {publish: {deny: "$JS.hub.API.CONSUMER.MSG.>"}}}] }`+
			fmt.Sprintf("\nleafnodes { remotes: [{url: \"nats://app:app@%s\"}] }", hub.LeafAddr()))
		nc := connectAsClient(t, leaf, "app")
		s.server = leaf
		s.awaitConsumer(nc)
		s.pull(nc, "1")
		s.expect(api.CausePullRefused, "may not publish")
	})
	t.Run("too_large", func(t *testing.T) {
		s := onHub(t, startLeaf(t, "e", "app", "", "max_payload: 4096"))
		s.consume("")
		s.publish("new", 1, 10_000)
		nc := connectAsClient(t, s.server, "app")
		s.awaitConsumer(nc)
		s.pull(nc, "1")
		s.expect(api.CauseDeliveryLost, "larger than a link")
	})
	t.Run("push_subject_denied", func(t *testing.T) {
		s := onHub(t, startLeaf(t, "g", "app", `deny_imports: "to.>"`, ""))
		s.consume(`,"deliver_subject":"to.STREAM"` + impatient)
		nc := connectAsClient(t, s.server, "app")
		harness.Subscribe(t, nc, "to."+s.name)
		s.awaitConsumer(nc)
		s.publish("new", 1, 1)
		s.expect(api.CauseNoClient, "deny_imports of the leafnode remote")
	})
	t.Run("stream_on_the_leaf", func(t *testing.T) {
		leaf := startLeaf(t, "f", "app", `deny_imports: "$JS.ACK.>"`, "")
		s := newFixture(t, connectAsClient(t, leaf, "app"), hub, "")
		s.prefix, s.flags = "$JS.f.API.", append(s.flags, "--js-domain", "f")
		s.holdAndAck(connectAsClient(t, hub, "app"), "on hub", "$JS.ACK.")
	})
}

func TestAcrossAGateway(t *testing.T) {
	t.Parallel()
	addr := harness.FreeAddr(t)
	east := harness.Start(t, serverConfig(t, "east", stuckAccounts+fmt.Sprintf("gateway { name: E, listen: %q }", addr)))
	west := harness.Start(t, "server_name: west\n"+stuckAccounts+
		fmt.Sprintf(`gateway { name: W, listen: "127.0.0.1:-1", gateways: [{name: E, url: "nats://%s"}] }`, addr))
	admin := connectAsClient(t, east, "app")
	harness.WaitUntil(t, "JetStream is ready", func() bool {
		return tryRequest(admin, "STREAM.CREATE.ready", `{"name":"ready"}`, new(api.StreamCreateResponse)) == nil
	})
	newFixture(t, admin, west, "").holdAndAck(connectAsClient(t, west, "noack"), "(user noack, on west)")
}

// [I-1]
func TestServersThatSendNoNoticesMakeCausesUnknown(t *testing.T) {
	t.Parallel()
	const listen = `leafnodes { listen: "127.0.0.1:-1" }`
	hub := harness.Start(t, domainConfig(t, "hub")+stuckAccounts+listen)
	remote := func(to harness.Server, rest string) string {
		return fmt.Sprintf("%s\nleafnodes { %s remotes: [{url: \"nats://app:app@%s\", account: SHOP}] }", stuckAccounts, rest, to.LeafAddr())
	}
	middle := harness.Start(t, remote(hub, `listen: "127.0.0.1:-1",`))
	for name, start := range map[string]func(t *testing.T) harness.Server{
		"current":        func(*testing.T) harness.Server { return middle },
		"nats_two_links": func(t *testing.T) harness.Server { return harness.StartNATSServer(t, "2.15", remote(middle, "")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newFixture(t, connectAsClient(t, hub, "app"), hub, "")
			s.prefix = "$JS.hub.API."
			s.consume("")
			s.publish("new", 1, 1)
			nc := connectAsClient(t, start(t), "app")
			s.awaitConsumer(nc)
			s.fetch(nc, 1)
			s.await("the leader has heard of the delivery", func(x *api.ConsumerExplanation) bool { return x.Pending[0].Holder != nil || x.Unknown != nil })
			want := []api.Cause{api.CauseAckDenied, api.CauseDeliveryLost}
			if name == "current" {
				want = nil
			}
			if x := s.ask(); !slices.Equal(x.Unknown, want) {
				t.Errorf("%+v", x)
			}
		})
	}
}

// [I-3]
func TestMissingImportNamesNoForeignClient(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.Start, `accounts {
  SHOP { jetstream: enabled, users: [{user: app, password: app}], exports: [{service: "$JS.API.>", response_type: stream}] }
  GUEST { users: [{user: guest, password: guest}], imports: [{service: {account: SHOP, subject: "$JS.API.>"}, to: "JS.SHOP.API.>"}] }
}`)
	s := newFixture(t, connectAsClient(t, servers[0], "app"), nil, "")
	s.server = servers[(int(s.leader[1]-'0')+1)%3]
	s.prefix, s.flags = "JS.SHOP.API.", []string{"--user", "guest", "--password", "guest", "--js-api-prefix", "JS.SHOP.API"}
	for _, srv := range servers { // listeners must not mask it
		harness.Subscribe(t, connectAsClient(t, srv, "guest"), "$JS.ACK.>")
		harness.Subscribe(t, connectAsClient(t, srv, "guest"), ">")
	}
	x := s.holdAndAck(connectAsClient(t, s.server, "guest"), "in another account", "no way back")
	if p := x.Pending[0]; p.Holder != nil || p.ID != "o-1" || strings.Contains(x.Text, "guest") {
		t.Errorf("%+v", x)
	}
}

// [I-3]
func TestTracingDomainHidesClientsAndServers(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "inner", stuckAccounts+"trace { view: opaque }"))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, `,"max_msg_size":100`)
	s.holdAndAck(connectAsClient(t, srv, "noack"))
	out, _ := s.run("--stream", s.name, "--consumer", "c", "--json")

	// Each of these notes would name the client.
	s.request("CONSUMER.DELETE."+s.name+".c", "", new(api.SuccessResponse))
	sub := s.bind(`,"max_deliver":1`)
	s.publish("new", 1, 1)
	s.answer(s.admin, "-NAK", harness.Next(t, sub))
	s.answer(s.admin, "+TERM", harness.Next(t, sub))
	s.send("new", 101, nil)
	for _, kind := range []api.NoteKind{api.NoteRecreated, api.NoteGivenUp, api.NoteTerminated, api.NoteRefused} {
		s.await("there is a note "+string(kind), func(x *api.ConsumerExplanation) bool {
			return slices.ContainsFunc(x.Notes, func(n api.Note) bool { return n.Kind == kind })
		})
	}
	one, _ := s.run("--stream", s.name, "--consumer", "c", "--json")
	all, _ := s.run("--all-streams", "--json")
	out += one + all
	for _, hidden := range []string{"inner", "noack", ".conf", "app-client", "user app"} {
		if strings.Contains(out, hidden) {
			t.Errorf("%q shows in %s", hidden, out)
		}
	}
}

// startOperatorServer starts a server in operator mode. writeCreds returns the file of a new user of its account, who
// may not publish to some subjects.
func startOperatorServer(t *testing.T) (srv harness.Server, writeCreds func(name string, deny ...string) string) {
	operator := testutil.Must(nkeys.CreateOperator())
	system := testutil.Must(nkeys.CreateAccount())
	shop := testutil.Must(nkeys.CreateAccount())
	systemID, shopID := testutil.Must(system.PublicKey()), testutil.Must(shop.PublicKey())
	shopClaims := jwt.NewAccountClaims(shopID)
	shopClaims.Limits.DiskStorage = -1
	srv = harness.Start(t,
		serverConfig(t, "n0", fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %[2]s: %s, %s: %s }",
			testutil.Must(jwt.NewOperatorClaims(testutil.Must(operator.PublicKey())).Encode(operator)),
			systemID, testutil.Must(jwt.NewAccountClaims(systemID).Encode(operator)),
			shopID, testutil.Must(shopClaims.Encode(operator)))))
	return srv, func(name string, deny ...string) string {
		key := testutil.Must(nkeys.CreateUser())
		claims := jwt.NewUserClaims(testutil.Must(key.PublicKey()))
		claims.Name, claims.Pub.Deny = name, deny
		path := filepath.Join(t.TempDir(), name+".creds")
		if err := os.WriteFile(path, testutil.Must(jwt.FormatUserConfig(testutil.Must(claims.Encode(shop)), testutil.Must(key.Seed()))), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
}

// [I-2]
func TestInOperatorMode(t *testing.T) {
	t.Parallel()
	srv, writeCreds := startOperatorServer(t)
	app := writeCreds("app")
	s := newFixture(t, harness.Connect(t, srv, nats.UserCredentials(app)), srv, "")
	s.flags = []string{"--creds", app}
	x := s.holdAndAck(harness.Connect(t, srv, nats.UserCredentials(writeCreds("mailer", "$JS.ACK.>"))), "(user mailer, on n0)")
	if x.Pending[0].ID != "o-1" {
		t.Errorf("pending: %+v", x.Pending)
	}
}
