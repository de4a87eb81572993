package security_test

// The bystander_* files run each feature that has traffic of its own beside a [harness.Bystander]. Every scenario
// checks its exact outcome, and also runs without the bystander, so a failure shows whether the bystander is its cause.
//
// The bystander subscribes to everything, so a request that nobody serves times out, and traces and drop counts
// mention it. It cannot join servers in operator mode, or links that need TLS or route credentials.

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// timeout only catches hangs.
const timeout = 20 * time.Second

const redaction = "trace { redact: [Authorization] }\n"

// bystander is denied all subjects that the scenarios use.
var bystander = harness.Bystander{
	Denied: []string{"secret.>", "$KV.>", "$O.>"}, Account: "APP", User: "app", Password: "app", IsDeclared: true,
	Config: redaction,
}

// accounts has the bystander's account APP, and OTHER, whose subjects the bystander is not denied. The user health
// may not get messages, and PARTNER imports the JetStream API of APP.
var accounts = fmt.Sprintf(`
	accounts {
		APP {
			jetstream: true, exports: [{ service: "$JS.API.>", accounts: [PARTNER] }]
			users: [
				{ user: app, password: app }, %s
				{ user: health, password: health, permissions: { publish: { deny: "$JS.API.STREAM.MSG.GET.>" } } }
			]
		}
		OTHER { jetstream: true, users: [{ user: other, password: other }] }
		PARTNER { users: [{ user: partner, password: partner }], imports: [{ service: { account: APP, subject: "$JS.API.>" }, to: "app.API.>" }] }
		SYS { users: [{ user: sys, password: sys }] }
	}
	system_account: SYS
`, bystander.UserEntry())

// system is the servers on which a scenario runs.
type system struct {
	servers  []harness.Server
	audience *harness.Audience // nil without a bystander
}

// startSystem starts one server or a cluster, with JetStream and the given configuration.
func startSystem(t *testing.T, size int, config string) *system {
	t.Helper()
	c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Size: size, Starter: harness.Start, JetStream: `sync_interval: "1m"`, Config: `leafnodes { listen: "127.0.0.1:-1" }` + "\n" + config,
	})
	return &system{servers: c.Servers}
}

// topology is a way to set up the servers of a scenario.
type topology struct {
	name         string
	start        func(t *testing.T, config string) *system
	hasBystander bool
}

func startServer(t *testing.T, config string) *system  { return startSystem(t, 1, config) }
func startCluster(t *testing.T, config string) *system { return startSystem(t, 3, config) }

var topologies = []topology{{"alone", startServer, false}, {"server", startServer, true}, {"cluster", startCluster, true}}

// runBesideBystander runs a scenario on each of the topologies, and on any further ones.
func runBesideBystander(t *testing.T, config string, scenario func(t *testing.T, s *system), further ...topology) {
	t.Parallel()
	for _, top := range append(further, topologies...) {
		t.Run(top.name, func(t *testing.T) {
			t.Parallel()
			s := top.start(t, accounts+config)
			if top.hasBystander {
				s.audience = bystander.Join(t, s.servers...)
			}
			scenario(t, s)
		})
	}
}

// server returns another server for each i, as far as there are enough.
func (s *system) server(i int) harness.Server { return s.servers[i%len(s.servers)] }

// settle lets the bystander do its worst before the scenario goes on.
func (s *system) settle(t *testing.T) {
	t.Helper()
	if s.audience != nil {
		s.audience.Settle(t)
	}
}

// connect connects a user, whose password is its name, to server i.
func (s *system) connect(t *testing.T, i int, user string) (*nats.Conn, jetstream.JetStream) {
	t.Helper()
	nc := harness.Connect(t, s.server(i), nats.UserInfo(user, user))
	return nc, testutil.Must(jetstream.New(nc, jetstream.WithDefaultTimeout(timeout)))
}

// secret returns the nth payload of a scenario.
func secret(n int) string { return fmt.Sprint(harness.Canary, "-", n) }

// expectEqual compares two values as they are printed.
func expectEqual(t *testing.T, what string, got, want any) {
	t.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		t.Errorf("%s: got %.300q, want %.300q", what, g, w)
	}
}
