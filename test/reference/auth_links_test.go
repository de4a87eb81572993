package reference_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// linkUsers returns the accounts A and B with the users a and b, and in A the user "leaf" with the given options.
func linkUsers(leafOptions string) string {
	return fmt.Sprintf(`accounts {
		A { users: [{user: a, password: pw}, {user: leaf, password: pw, %s}] }
		B { users: [{user: b, password: pw}] }
	}
	`, leafOptions)
}

// clusterBlock returns the cluster block of a server with routes to others.
func clusterBlock(own, options string, others ...string) string {
	var routes string
	for _, other := range others {
		routes += fmt.Sprintf("\"nats://<%s_route>\"\n", other)
	}
	return fmt.Sprintf("cluster { name: C, listen: <%s_route>, routes: [%s]\n%s\n}\n", own, routes, options)
}

// gatewayBlock returns the gateway block of a server with gateways to others. Each cluster has the name of its server.
func gatewayBlock(own, options string, others ...string) string {
	var gateways string
	for _, other := range others {
		gateways += fmt.Sprintf("{name: %[1]s, url: \"nats://<%[1]s_gateway>\"}\n", other)
	}
	return fmt.Sprintf("gateway { name: %[1]s, listen: <%[1]s_gateway>, gateways: [%s]\n%s\n}\n", own, gateways, options)
}

func hubBlock(options string) string { return "leafnodes { listen: <leaf>\n" + options + "\n}\n" }

// leafLogin is the part of a URL that logs in as the user "leaf".
const leafLogin = "leaf:pw@"

func remoteBlock(login, options string) string {
	return fmt.Sprintf("leafnodes { reconnect: 1, remotes: [{url: \"nats://%s<leaf>\"\n%s\n}] }\n", login, options)
}

func routeScenarios() (scenarios []scenario) {
	for name, permissions := range map[string]string{
		"import-allow": `import: ["pub.>", "mark.>"]`,
		"export-allow": `export: ["pub.>", "mark.>"]`,
		"import-deny":  `import {deny: ["secret.>", "pub.secret"]}`,
		"export-deny":  `export {deny: ["secret.>", "pub.secret"]}`,
		"both":         `import {allow: ["pub.*", "mark.>"], deny: "*.secret"}, export {allow: ["*.a", other, "mark.>"], deny: "secret.*"}`,
		"deny-probes":  `import {deny: ["*", "*.*"]}, export {deny: ["*", "*.*"]}`,
		"empty":        `import {allow: []}, export {allow: []}`,
	} {
		s := scenario{name: "route/" + name, play: func(r *run) { playRoutePermissions(r, "permissions {"+permissions+"}") }}
		if name == "both" {
			scenarios = append(scenarios, s.andMixed("a", "b")...)
		} else {
			scenarios = append(scenarios, s)
		}
	}
	return append(scenarios, scenario{name: "route/permissions-and-leaf", play: func(r *run) {
		const permissions = `permissions {import {deny: "secret.>"}, export {deny: "*.secret"}}`
		r.start("hub", linkUsers("")+hubBlock("")+clusterBlock("hub", permissions))
		b := r.start("b", linkUsers("")+clusterBlock("b", "", "hub"))
		edge := r.start("edge", remoteBlock(leafLogin, ""))
		r.noteFlows("b to edge", b.connect(as("a")), edge.connect())
	}})
}

// playRoutePermissions also lifts and restores the permissions, under subscriptions that exist already.
func playRoutePermissions(r *run, permissions string) {
	a := r.start("a", linkUsers("")+clusterBlock("a", permissions))
	b := r.start("b", linkUsers("")+clusterBlock("b", "", "a"))
	atA, atB := a.connect(as("a")), b.connect(as("a"))
	r.noteFlows("a to b", atA, atB)
	there, back := r.pathOf(atA, atB), r.pathOf(atB, atA)
	subAtA, subAtB := harness.Subscribe(r.t, atA, "secret.back"), harness.Subscribe(r.t, atB, "secret.there")
	for _, step := range []struct{ row, permissions string }{{"lifted", ""}, {"restored", permissions}} {
		r.note(step.row, "reload", a.reload(linkUsers("")+clusterBlock("a", step.permissions)))
		for _, p := range []path{there, back, there} { // the news travel to b, and its subscriptions return
			p.awaitInterest()
		}
		r.note(step.row, "there", there.deliveredTo([]*nats.Subscription{subAtB}, []string{subAtB.Subject}))
		r.note(step.row, "back", back.deliveredTo([]*nats.Subscription{subAtA}, []string{subAtA.Subject}))
	}
}

const (
	leafDenials   = `permissions {publish {deny: "secret.>"}, subscribe {deny: "*.secret"}}`
	remoteDenials = `deny_imports: "*.secret", deny_exports: "secret.>"`
)

func leafScenarios() (scenarios []scenario) {
	for name, c := range map[string]struct{ user, remote string }{
		"deny-imports": {remote: `deny_imports: ["secret.>", "pub.secret"]`},
		"deny-exports": {remote: `deny_exports: ["secret.>", "*.secret"]`},
		"user-allow":   {user: `permissions {publish: ["pub.>", "mark.>"], subscribe: ["*.a", "mark.>"]}`},
		"user-deny":    {user: leafDenials},
		"user-and-remote": {
			user:   `permissions {publish {allow: ["*.*", "mark.>"], deny: "secret.>"}, subscribe {allow: ">", deny: "*.secret"}}`,
			remote: `deny_imports: other, deny_exports: "pub.a"`,
		},
		"user-queue":      {user: `permissions {subscribe {allow: ["pub.* q", other, "mark.>"]}}`},
		"user-queue-deny": {user: `permissions {subscribe {deny: ["secret.* q"]}}`},
		"user-responses":  {user: `permissions {publish {allow: ["pub.a", "mark.>"]}, allow_responses: true}`},
	} {
		s := scenario{name: "leaf/" + name, play: func(r *run) {
			hub := r.start("hub", linkUsers(c.user)+hubBlock(""))
			edge := r.start("edge", remoteBlock(leafLogin, c.remote))
			r.noteFlows("hub to edge", hub.connect(as("a")), edge.connect())
		}}
		if name == "user-and-remote" || name == "user-deny" {
			scenarios = append(scenarios, s.andMixed("hub", "edge")...)
		} else {
			scenarios = append(scenarios, s)
		}
	}
	behindUser := scenario{name: "leaf/behind-route-user", play: func(r *run) { playLeafBehindRoute(r, leafDenials, "") }}
	return slices.Concat(scenarios, reversedScenarios(), behindUser.andMixed("b"), []scenario{
		{name: "leaf/behind-route-remote", play: func(r *run) { playLeafBehindRoute(r, "", remoteDenials) }},
		{name: "leaf/allow-overlaps", play: func(r *run) {
			atHub := r.start("hub", linkUsers(`permissions {publish: "*.a", subscribe: "*.a"}`)+hubBlock("")).connect(as("a"))
			atEdge := r.start("edge", remoteBlock(leafLogin, "")).connect()
			for row, p := range map[string]path{"to the edge": r.pathOf(atHub, atEdge), "to the hub": r.pathOf(atEdge, atHub)} {
				p.markers = "*.a"
				for _, filter := range []string{"pub.*", "pub.>", ">"} {
					r.note(row, filter, p.carried([]string{filter}, "", probes))
				}
			}
		}},
		{name: "leaf/allow-crosses", play: func(r *run) { playWildcardOverLeaf(r, `"pub.*"`, "pub.*", "*.a") }},
		{name: "leaf/deny-one-token", play: func(r *run) { playWildcardOverLeaf(r, `{deny: "*"}`, "mark.for.*", ">") }},
		{name: "leaf/imports-and-gateway", play: playLeafWithImports},
		{name: "leaf/reload-remote", play: func(r *run) {
			hub := r.start("hub", linkUsers("")+hubBlock(""))
			edge := r.start("edge", remoteBlock(leafLogin, ""))
			atHub, atEdge := hub.connect(as("a")), edge.connect()
			r.pathOf(atHub, atEdge).awaitMarker()
			r.note("reload", "accepted", edge.reload(remoteBlock(leafLogin, remoteDenials)))
			r.noteFlows("hub to edge", atHub, atEdge)
		}},
	})
}

// reversedScenarios have a remote with hub: true. One side subscribes and the other publishes on a denied subject,
// which may end the link.
func reversedScenarios() (scenarios []scenario) {
	for name, c := range map[string]struct{ user, remote string }{
		"user-deny":   {user: denySecret},
		"user-allow":  {user: `permissions {publish: "mark.>", subscribe: "mark.>"}`},
		"remote-deny": {remote: `deny_imports: "secret.>", deny_exports: "secret.>"`},
	} {
		for _, side := range []string{"hub", "edge"} {
			scenarios = append(scenarios, scenario{name: "leaf/reversed-" + name + "-to-" + side, play: func(r *run) {
				subscriber := r.start("hub", linkUsers(c.user)+hubBlock("")).connect(as("a"))
				hasEnded := r.relay("relay", "leaf")
				remote := strings.Replace(remoteBlock(leafLogin, "hub: true\n"+c.remote), "<leaf>", "<relay>", 1)
				publisher := r.start("edge", remote).connect()
				if side == "edge" {
					subscriber, publisher = publisher, subscriber
				}
				p := r.pathOf(publisher, subscriber)
				p.awaitMarker()
				sub := harness.Subscribe(r.t, subscriber, "secret.a")
				for range 2 { // as in path.awaitInterest
					p.passesMarkerBefore(hasEnded.Load)
				}
				harness.Publish(r.t, publisher, sub.Subject, "")
				p.passesMarkerBefore(hasEnded.Load)
				r.note("link", "state", choose(hasEnded.Load(), closed, stays))
				r.note("subscriber", "receives", listOf(subjectsOf(r.pending(subscriber, sub))))
			}})
		}
	}
	return scenarios
}

// playLeafBehindRoute has a further server on each side of the restricted link.
// playWildcardOverLeaf notes what a filter gets, on each side of a leafnode with the same rule for both directions.
func playWildcardOverLeaf(r *run, rule, markers, filter string) {
	atHub := r.start("hub", linkUsers("permissions {publish: "+rule+", subscribe: "+rule+"}")+hubBlock("")).connect(as("a"))
	atEdge := r.start("edge", remoteBlock(leafLogin, "")).connect()
	for row, p := range map[string]path{"to the edge": r.pathOf(atHub, atEdge), "to the hub": r.pathOf(atEdge, atHub)} {
		p.markers = markers
		r.note(row, filter, p.carried([]string{filter}, "", probes))
	}
}

func playLeafBehindRoute(r *run, userOptions, remoteOptions string) {
	r.start("hub", linkUsers(userOptions)+hubBlock("")+clusterBlock("hub", ""))
	b := r.start("b", linkUsers(userOptions)+clusterBlock("b", "", "hub"))
	r.start("edge", strings.Replace(remoteBlock(leafLogin, remoteOptions), "reconnect: 1", "listen: <edge_leaf>", 1))
	far := r.start("far", `leafnodes { remotes: [{url: "nats://<edge_leaf>"}] }`)
	r.noteFlows("b to far", b.connect(as("a")), far.connect())
}

// playLeafWithImports sends messages that reach a restricted link through an import, a gateway, or both.
func playLeafWithImports(r *run) {
	const accounts = `system_account: SYS
	accounts {
		SYS {}
		B {
			users: [{user: b, password: pw}]
			exports: [{stream: "*.a"}, {service: "*.secret"}, {stream: "mark.down.*"}, {service: "mark.up.*"}]
		}
		A {
			users: [
				{user: a, password: pw}
				{user: leaf, password: pw, permissions {publish {deny: "pub.secret"}, subscribe {deny: "secret.>"}}}
			]
			imports: [
				{stream: {account: B, subject: "*.a"}}, {service: {account: B, subject: "*.secret"}}
				{stream: {account: B, subject: "mark.down.*"}}, {service: {account: B, subject: "mark.up.*"}}
			]
		}
	}
	`
	hub := r.start("hub", accounts+gatewayBlock("hub", "", "far")+hubBlock(""))
	far := r.start("far", accounts+gatewayBlock("far", "", "hub"))
	atEdge := r.start("edge", remoteBlock(leafLogin, "")).connect()
	subjects := append([]string{"other.secret"}, probes...)
	for row, c := range map[string]*nats.Conn{
		"exporter": hub.connect(as("b")), "other cluster": far.connect(as("a")), "exporter in other cluster": far.connect(as("b")),
	} {
		down := path{run: r, from: c, to: atEdge, markers: "mark.down.*"}
		up := path{run: r, from: atEdge, to: c, markers: "mark.up.*"}
		r.note(row, "to the edge", down.carried([]string{"*.*"}, "", subjects))
		r.note(row, "from the edge", up.carried([]string{"*.*"}, "", subjects))
	}
}

func gatewayScenarios() []scenario {
	const own = "authorization {user: g, password: pw}"
	// The gateway from a to b is implicit, and takes the credentials of a's own block.
	implicit := scenario{name: "gateway/implicit-with-password", play: func(r *run) {
		a := r.start("a", linkUsers("")+gatewayBlock("a", own))
		b := r.start("b", linkUsers("")+strings.ReplaceAll(gatewayBlock("b", own, "a"), "nats://", "nats://g:pw@"))
		r.noteFlows("a to b", a.connect(as("a")), b.connect(as("a")))
	}}
	return implicit.andMixed("a", "b")
}
