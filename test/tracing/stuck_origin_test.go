package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// newCopy creates a stream with the consumer c. origin is the member of its configuration that names the mirror or the
// sources.
func newCopy(t *testing.T, srv harness.Server, origin string) *fixture {
	t.Helper()
	s := &fixture{T: t, name: strings.ReplaceAll(t.Name(), "/", "_"), admin: connectAsClient(t, srv, "app"), server: srv, command: "explain"}
	s.flags = []string{"--user", "app", "--password", "app"}
	s.request("STREAM.CREATE."+s.name, fmt.Sprintf(`{"name":%q,%s}`, s.name, origin), new(api.StreamCreateResponse))
	s.consume(`,"filter_subject":">"`)
	return s
}

// expectStall checks that explain, in both forms, and find all give the phrases. It waits for the first.
func (s *fixture) expectStall(phrases ...string) {
	s.Helper()
	s.await(phrases[0], func(x *api.ConsumerExplanation) bool { return strings.Contains(fmt.Sprint(x.Notes), phrases[0]) })
	expectText(s.T, s.expectNote(api.NoteStalled, 1, phrases...), "Problem: ", "is stalled")
	s.command = "find"
	s.expectOutput("--id absent", 1, phrases[0])
	s.expectOutput("--id absent --stream "+s.name, 1, phrases...)
	s.command = "explain"
}

func (s *fixture) awaitCopies(n uint64) {
	s.Helper()
	s.await("the copies arrive", func(x *api.ConsumerExplanation) bool { return x.NumPending == n && len(x.Notes) == 0 })
}

// [I-11] [I-15]
func TestOriginBehindALeafnode(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, domain, remote string) (hub harness.Server, s *fixture) {
		t.Parallel()
		hub = harness.Start(t, domainConfig(t, domain)+stuckAccounts+`leafnodes { listen: "127.0.0.1:-1" }`)
		origin := newFixture(t, connectAsClient(t, hub, "app"), hub, "")
		origin.publish("new", 1, 1)
		leaf := harness.Start(t, domainConfig(t, "store")+stuckAccounts+
			fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:app@%s", account: SHOP, %s}] }`, hub.LeafAddr(), remote))
		return hub, newCopy(t, leaf, fmt.Sprintf(`"mirror":{"name":%q,"external":{"api":"$JS.hub.API"}}`, origin.name))
	}
	t.Run("renamed", func(t *testing.T) {
		_, s := start(t, "central", "")
		s.expectStall("named hub, only to central.", "(asked at $JS.hub.API)", "The requests reach nobody", "$JS.central.API")
	})
	t.Run("down", func(t *testing.T) {
		hub, s := start(t, "hub", "")
		s.awaitCopies(1)
		hub.Stop(t)
		s.expectStall("has no leafnode connection", "silent for", "(asked at $JS.hub.API)")
	})
	t.Run("unanswered", func(t *testing.T) {
		_, s := start(t, "hub", `deny_imports: "$JSC.>"`)
		s.expectStall("no response comes back", "$JSC.R.>", "--js-domain hub")
	})
	t.Run("denied", func(t *testing.T) {
		_, s := start(t, "hub", `deny_exports: "$JS.hub.API.CONSUMER.>"`)
		s.expectStall("deny_exports of the leafnode remote denies", "Let $JS.hub.API.CONSUMER.> cross")
	})
}

// [I-11] [I-15]
func TestOriginInAnotherAccount(t *testing.T) {
	t.Parallel()
	for name, phrases := range map[string][]string{
		"JS.OTHER.API": {"no service import for JS.OTHER.API.CONSUMER.>"},
		"JS.HQ.API":    {"no stream import for copies.>", "Export copies.> as a stream"},
	} {
		t.Run(strings.Split(name, ".")[1], func(t *testing.T) {
			t.Parallel()
			srv := harness.Start(t, serverConfig(t, "n0", `accounts {
				HQ { jetstream: enabled, users: [{user: hq, password: hq}], exports: [{service: "$JS.API.CONSUMER.>"}] }
				SHOP { jetstream: enabled, users: [{user: app, password: app}],
					imports: [{service: {account: HQ, subject: "$JS.API.CONSUMER.>"}, to: "JS.HQ.API.CONSUMER.>"}] } }`))
			origin := newFixture(t, connectAsClient(t, srv, "hq"), srv, "")
			newCopy(t, srv, fmt.Sprintf(`"sources":[{"name":%q,"external":{"api":%q,"deliver":"copies"}}]`, origin.name, name)).expectStall(phrases...)
		})
	}
}

// [I-11] [I-15]
func TestOriginIsDeletedAndCreatedAgain(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	origin := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	origin.publish("new", 3, 1)
	t.Run("mirror", func(t *testing.T) {
		s := newCopy(t, srv, fmt.Sprintf(`"mirror":{"name":%q}`, origin.name))
		s.awaitCopies(3)
		s.request("STREAM.DELETE."+origin.name, "", new(api.SuccessResponse))
		s.expectStall("The origin was there", "stream not found", "If the origin was deleted")
		newFixture(origin.T, origin.admin, srv, "")
		s.expectStall("The origin was created again", "Create a second mirror")
	})
}
