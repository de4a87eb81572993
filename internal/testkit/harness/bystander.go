package harness

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
)

// Bystander is a user of the test's account who does all that its permissions allow to get in the test's way. It is
// denied the test's subjects, inboxes and "$JS.>", but not "$MQTT.>". It subscribes to everything, answers every
// request, and publishes once more whatever it has seen. The test fails if the bystander sees the [Canary], and the
// test's own checks show whether the outcome is the same as without it. One line switches it on:
//
//	harness.Bystander{Denied: []string{"orders.>"}}.Join(t, servers...)
//
// The bystander brings its own servers, so the test's configuration need not know it:
//
//	test's servers --- route, or leafnode --- neighbor --- leafnode with the bystander's permissions --- edge
//
// It has a seat on the neighbor and one on the edge. On the neighbor it also listens as a user of another account, and
// over a route as a system user. The test's servers must accept the neighbor without TLS, and cannot be in operator
// mode.
type Bystander struct {
	// Denied lists the test's subjects.
	Denied []string
	// Account is the test's account, or empty for the global account. If it is set, the other account imports a service
	// from it, and sends forged headers there.
	Account string
	// User and Password log an unrestricted user in to the account on the test's servers.
	User, Password string
	// IsDeclared says that the account's users include [Bystander.UserEntry]. The bystander then also takes seats on
	// the test's first server, and behind a leafnode connection to it.
	IsDeclared bool
	// Config is added to the neighbor's configuration. It is for what all servers of a system must agree on, such as
	// the headers to redact.
	Config string
}

// UserEntry returns the bystander's entry for a list of users in a configuration.
func (b Bystander) UserEntry() string {
	list := `["` + strings.Join(slices.Concat(b.Denied, []string{"_INBOX.>", "$JS.>"}), `", "`) + `"]`
	return fmt.Sprintf("{ user: bystander, password: bystander, permissions: { publish: { deny: %[1]s }, subscribe: { deny: %[1]s } } }", list)
}

var hasLinkListener = regexp.MustCompile(`\b(cluster|leafnodes)\s*[:{]`)

// Beside returns a Starter whose servers each get a bystander. It is for tests of a single server, to whose
// configuration it adds a listener for leafnodes.
func (b Bystander) Beside(start Starter) Starter {
	return func(t testing.TB, config string) Server {
		t.Helper()
		if !hasLinkListener.MatchString(config) {
			config += "\nleafnodes { listen: \"127.0.0.1:-1\" }\n"
		}
		srv := start(t, config)
		b.Join(t, srv)
		return srv
	}
}

// Join connects the bystander to running servers, and returns when it hears them. It uses routes if the first server
// has a listener for them, and otherwise a leafnode connection. What it has found is reported when the test ends.
func (b Bystander) Join(t testing.TB, servers ...Server) *Audience {
	t.Helper()
	host, start := servers[0], Starter(StartBinary)
	if host.IsEmbedded() {
		start = StartEmbedded
	}
	a := &Audience{bystander: b, servers: servers, seen: map[string]int{}, findings: map[string]string{}}
	for _, srv := range servers {
		a.witnesses = append(a.witnesses, Connect(t, srv, nats.UserInfo(b.User, b.Password), nats.Name("witness"), nats.NoReconnect()))
	}
	neighbor := start(t, b.neighborConfig(t, servers))
	as := func(user string) nats.Option { return nats.UserInfo(user, user) }
	a.takeSeat(t, "on another server", neighbor, as("bystander"))
	a.takeSeat(t, "behind a leafnode of another server", start(t, edgeConfig("bystander-edge", neighbor)))
	if b.IsDeclared {
		a.takeSeat(t, "on the same server", host, as("bystander"))
		if host.LeafAddr() != "" {
			a.takeSeat(t, "behind a leafnode of the same server", start(t, edgeConfig("bystander-near-edge", host)))
		}
	}
	guest := a.listen(t, "in another account", neighbor, as("guest"))
	if host.ClusterAddr() != "" {
		a.observer = a.listen(t, "in the system account", neighbor, as("observer"))
	}
	t.Cleanup(func() { a.report(t) })
	t.Cleanup(func() { a.Settle(t) }) // separate, because it may end with Fatal
	a.awaitSeats(t)
	if b.Account != "" {
		a.forgeRequests(t, guest)
	}
	return a
}

// neighborConfig returns the configuration of the server that connects the bystander to the test's servers.
func (b Bystander) neighborConfig(t testing.TB, servers []Server) string {
	t.Helper()
	var varz struct {
		Cluster       struct{ Name string }
		SystemAccount string `json:"system_account"`
	}
	var cluster, remotes string
	switch host := servers[0]; {
	case host.ClusterAddr() != "":
		GetJSON(t, host, "/varz", &varz)
		// Without no_advertise, the test's clients would reconnect to the neighbor.
		cluster = Cluster{Name: varz.Cluster.Name, Options: "no_advertise: true"}.WithRoutesTo(servers...).String()
	case host.LeafAddr() != "":
		hub := url.URL{Scheme: "nats", Host: host.LeafAddr()}
		if b.User != "" {
			hub.User = url.UserPassword(b.User, b.Password)
		}
		remotes = fmt.Sprintf("remotes: [{ url: %q, account: %q }]", &hub, cmp.Or(b.Account, "$G"))
	default:
		t.Fatal("a bystander needs a listener for routes or leafnodes; see Bystander.Beside")
	}
	global := fmt.Sprintf("authorization { users: [%s] }", b.UserEntry())
	account := ""
	imports := ""
	if b.Account != "" {
		global = ""
		account = fmt.Sprintf("%q { users: [%s], exports: [{ service: %q }] }", b.Account, b.UserEntry(), bystanderService)
		imports = fmt.Sprintf("imports: [{ service: { account: %q, subject: %q } }]", b.Account, bystanderService)
	}
	return fmt.Sprintf(`server_name: bystander-neighbor
		%s
		accounts {
			%s
			BYSTANDER_GUEST { users: [{ user: guest, password: guest }], %s }
			%[4]q { users: [{ user: observer, password: observer }] }
		}
		system_account: %[4]q
		leafnodes { listen: "127.0.0.1:-1", %s }
		%s
		%s`, global, account, imports, cmp.Or(varz.SystemAccount, "$SYS"), remotes, cluster, b.Config)
}

// edgeConfig returns the configuration of a leafnode that connects as the bystander, and itself restricts nobody.
func edgeConfig(name string, hub Server) string {
	return fmt.Sprintf("server_name: %s\nleafnodes { remotes: [{ url: \"nats://bystander:bystander@%s\" }] }", name, hub.LeafAddr())
}
