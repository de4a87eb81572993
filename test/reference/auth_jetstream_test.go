package reference_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

func withJetStream(accounts string) string {
	return strings.Replace(accounts, "A {", "A { jetstream: on,", 1)
}

// acknowledgementScenarios compare whether an acknowledgement passes a link that denies its subject: for a message
// that came over the link, and for a foreign one.
func acknowledgementScenarios() (scenarios []scenario) {
	for name, c := range map[string]struct {
		user, remote string
		isAtEdge     bool // the stream
	}{
		"unrestricted":     {},
		"user-denies-acks": {user: `permissions {publish {deny: "$JS.ACK.>"}}`},
		"user-allows-some": {user: `permissions {publish: "mark.>"}`},
		"deny-exports":     {remote: `deny_exports: "$JS.ACK.>"`},
		"deny-imports":     {remote: `deny_imports: "$JS.ACK.>"`, isAtEdge: true},
		"user-receives":    {user: `permissions {subscribe {deny: "$JS.ACK.>"}}`, isAtEdge: true},
	} {
		scenarios = append(scenarios, scenario{name: "acknowledgement/" + name, play: func(r *run) {
			hub := r.start("hub", withJetStream(linkUsers(c.user))+hubBlock("")+choose(c.isAtEdge, "", jetStream))
			edge := r.start("edge", remoteBlock(leafLogin, c.remote)+choose(c.isAtEdge, jetStream, ""))
			near, far := hub.connect(as("a")), edge.connect()
			if c.isAtEdge {
				near, far = far, near
			}
			harness.Subscribe(r.t, far, "to.delivered")
			r.pathOf(near, far).awaitInterest()
			r.noteAcknowledgements(near, func(subject string) {
				r.pathOf(near, far).awaitMarker()
				r.pathOf(far, near).awaitInterest()
				harness.Publish(r.t, far, subject, "+ACK")
				r.pathOf(far, near).awaitMarker()
			})
		}})
	}
	return append(scenarios, scenario{name: "acknowledgement/raw-read-only", play: func(r *run) {
		hub := r.start("hub", withJetStream(linkUsers(`permissions {publish {deny: ">"}}`))+hubBlock("")+jetStream)
		r.noteAcknowledgements(hub.connect(as("a")), func(subject string) {
			r.openLeaf(leafCredentials).exchange("LMSG " + subject + " 4\r\n+ACK\r\n")
		})
	}})
}

// noteAcknowledgements has the first of two messages acknowledged from afar. A consumer takes acknowledgements in
// order, so the confirmed one of the second message shows that the first has had its effect.
func (r *run) noteAcknowledgements(near *nats.Conn, acknowledge func(subject string)) {
	for _, stream := range []string{"delivered", "foreign"} {
		sub := harness.Subscribe(r.t, near, "to."+stream)
		r.callAPI(near, "$JS.API.STREAM.CREATE."+stream, streamConfig(stream, stream))
		consumer := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c","deliver_subject":%q,"ack_policy":"explicit"}}`, stream, sub.Subject)
		r.callAPI(near, "$JS.API.CONSUMER.CREATE."+stream+".c", consumer)
		r.callAPI(near, stream, "")
		r.callAPI(near, stream, "")
		first, second := harness.Next(r.t, sub), harness.Next(r.t, sub)
		acknowledge(first.Reply)
		harness.Request(r.t, near, second.Reply, "+ACK")
		r.note(stream, "acknowledged", r.callAPI(near, "$JS.API.CONSUMER.INFO."+stream+".c", "").AckPending == 0)
	}
}

// apiResponse has the fields of JetStream's responses that scenarios look at.
type apiResponse struct {
	Error      *struct{ Description string } `json:"error"`
	Streams    []string                      `json:"streams"`
	AckPending int                           `json:"num_ack_pending"`
}

// callAPI makes a request that must succeed.
func (r *run) callAPI(c *nats.Conn, subject, data string) (response apiResponse) {
	harness.RequestJSON(r.t, c, subject, data, &response)
	if response.Error != nil {
		r.t.Fatalf("%s: %s", subject, response.Error.Description)
	}
	return response
}

func streamConfig(name, subject string) string {
	return fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"memory"}`, name, subject)
}

const noJetStream = "off"

// domainConfig returns a server with the given JetStream domain.
func domainConfig(domain, options string) string {
	config := `system_account: SYS
	accounts {
		A { jetstream: on, users: [{user: a, password: pw}] }
		B { jetstream: on, users: [{user: b, password: pw}] }
		SYS { users: [{user: sys, password: pw}] }
	}
	`
	if domain == noJetStream {
		return config
	}
	return config + fmt.Sprintf("jetstream { store_dir: \"<dir>\", domain: %q\n%s\n}\n", domain, options)
}

func domainRemotes(linksSystem bool) string {
	system := choose(linksSystem, `{url: "nats://sys:pw@<leaf>", account: SYS}`, "")
	return `leafnodes { remotes: [{url: "nats://a:pw@<leaf>", account: A}` + "\n" + system + "] }\n"
}

// domainScenarios compare which requests to JetStream and to the system cross a leafnode.
func domainScenarios() (scenarios []scenario) {
	for _, c := range []struct{ hub, edge string }{
		{"H", "E"}, {"H", ""}, {"", "E"}, {"H", noJetStream}, {"", noJetStream}, {noJetStream, "E"}, {"H", "H"},
	} {
		for _, linksSystem := range []bool{false, true} {
			name := fmt.Sprintf("domain/hub=%s,edge=%s%s", c.hub, c.edge, choose(linksSystem, ",system", ""))
			scenarios = append(scenarios, scenario{name: name, play: func(r *run) {
				hub := r.start("hub", domainConfig(c.hub, "")+hubBlock(""))
				edge := r.start("edge", domainConfig(c.edge, "")+domainRemotes(linksSystem))
				r.noteCrossings("a", hub, edge)
				if linksSystem {
					r.noteCrossings("sys", hub, edge)
				}
			}})
		}
	}
	return append(scenarios,
		scenario{name: "domain/extended", play: playExtendedDomain},
		scenario{name: "domain/extended+nats-server-as-edge", natsServer: "edge", play: func(r *run) {
			hub, edge := r.startExtendedDomain()
			r.noteCrossings("a", hub, edge)
			r.noteCrossings("sys", hub, edge)
		}})
}

// noteCrossings notes, for each subject, whether a user's message reaches a subscriber on the other side.
func (r *run) noteCrossings(user string, hub, edge *node) {
	subjects := []string{
		"$JS.API.STREAM.NAMES", "$JS.H.API.STREAM.NAMES", "$JS.E.API.STREAM.NAMES", "$KV.b.k", "$OBJ.b.k",
		"$JS.H.API.$KV.b.k", "$JS.E.API.$KV.b.k", "$SYS.REQ.SERVER.PING.IDZ", "$SYS.REQ.ACCOUNT.A.CONNZ", "$SYS.REQ.USER.INFO",
	}
	atHub, atEdge := hub.connect(as(user)), edge.connect(as(user))
	for row, p := range map[string]path{" to the edge": r.pathOf(atHub, atEdge), " to the hub": r.pathOf(atEdge, atHub)} {
		crossed := p.carried([]string{">"}, "", subjects) + " "
		for _, subject := range subjects {
			r.note(user+row, subject, choose(strings.Contains(crossed, subject+" "), "crosses", "stops"))
		}
	}
}

// startExtendedDomain joins a leafnode to the JetStream of a hub of two servers. Only the account A and the system
// account have a link.
func (r *run) startExtendedDomain() (hub, edge *node) {
	hub = r.start("hub", domainConfig("H", "")+hubBlock("")+clusterBlock("hub", "", "second"))
	r.start("second", domainConfig("H", "")+"leafnodes { listen: <second_leaf> }\n"+clusterBlock("second", "", "hub"))
	return hub, r.start("edge", domainConfig("H", "extension_hint: will_extend")+domainRemotes(true))
}

// playExtendedDomain notes which of the hub's streams a user at the edge sees.
func playExtendedDomain(r *run) {
	hub, edge := r.startExtendedDomain()
	for _, user := range []string{"a", "b"} {
		r.awaitAPI(hub.connect(as(user)), "$JS.API.STREAM.CREATE.of-"+user, `{"name":"of-`+user+`","placement":{"cluster":"C"}}`)
	}
	atEdge := edge.connect(as("a"))
	r.pathOf(atEdge, hub.connect(as("a"))).awaitInterest()
	for _, subject := range []string{"$JS.API.STREAM.NAMES", "$JS.H.API.STREAM.NAMES"} {
		r.note("a at the edge", subject, listOf(r.awaitAPI(atEdge, subject, "").Streams))
	}
}

// awaitAPI repeats a request until it succeeds. A cluster that has no leader yet may drop it.
func (r *run) awaitAPI(c *nats.Conn, subject, data string) (response apiResponse) {
	harness.WaitUpTo(r.t, 4*waitTimeout, subject+" succeeds", func() bool {
		m, err := c.Request(subject, []byte(data), time.Second)
		if err != nil {
			return false
		}
		response = apiResponse{}
		testutil.Check(r.t, json.Unmarshal(m.Data, &response))
		return response.Error == nil
	})
	return response
}
