package tracing_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// worldAccounts are on all servers. Each has the users <name>, without permissions, <name>1, <name>2 and <name>leaf.
var worldAccounts = []string{"A", "B"}

// The subjects of a world are few, so that its rules often meet.
var (
	literals = []string{"a.x", "a.y", "b.x", "b.y", "c.x"}
	patterns = []string{"a.x", "a.y", "b.x", "b.y", "c.x", "a.*", "b.*", "a.>", "c.>", "*.x", "*.y"}
)

// alwaysAllowed keeps allow lists from cutting off traces and the system account.
const alwaysAllowed = `"_INBOX.>", "_R_.>", "$SYS.>"`

// node is the configuration of one server.
type node struct {
	name, ip, cluster string
	isRouted          bool
	hasGateways       bool
	isIsolating       bool              // isolate_leafnode_interest
	hub               *node             // nil unless the server is a leafnode
	remotes           string            // of a leafnode
	system            int               // servers with the same number share the system account
	accounts          string            // the accounts block
	permissions       string            // of the cluster block
	edit              *strings.Replacer // makes mistakes in the finished file; may be nil
	domain            string            // empty without JetStream
	storageLimits     string            // of the jetstream block
}

// world is a random system.
type world struct {
	*rand.Rand
	nodes  []*node
	isOpen bool // the rules of links are drawn, but left out
}

// linkRule returns text, or "" in an open world.
func (w *world) linkRule(text string) string {
	if w.isOpen {
		return ""
	}
	return text
}

func (w *world) chance(percent int) bool { return w.IntN(100) < percent }

func (w *world) one(list ...string) string { return list[w.IntN(len(list))] }

// newWorld makes up one or two clusters of one to three servers, and up to three leafnodes below any of them or below
// each other, alone or as a cluster of two.
func newWorld(seed uint64, isOpen bool) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), isOpen: isOpen}
	clusters, shared := 1+w.IntN(2), w.drawAccounts()
	for c := range clusters {
		size := 1 + w.IntN(3)
		for i := range size {
			n := w.add(fmt.Sprintf("%c%d", 'C'+rune(c), i+1), shared)
			n.cluster = string('C' + rune(c))
			n.isRouted = size > 1
			n.hasGateways = clusters > 1
			if n.isRouted && w.chance(30) {
				n.permissions = w.linkRule(fmt.Sprintf("permissions { %s: %s }", w.one("import", "export"), w.drawPermission(false)))
			}
		}
	}
	if len(w.nodes) == 1 && w.chance(70) {
		w.nodes[0].domain = "hub"
	}
	for i := range w.IntN(4) {
		hub := w.nodes[w.IntN(len(w.nodes))]
		n := w.add(fmt.Sprintf("L%d", i+1), w.drawAccounts())
		n.hub = hub
		n.system = i + 1
		n.remotes = w.drawRemote(hub)
		if w.chance(70) {
			n.system = hub.system
			n.remotes += fmt.Sprintf("\n{ url: \"nats-leaf://SYS:x@%s:7422\", account: SYS, ignore_discovered_servers: true }", hub.ip)
		}
		switch {
		case w.chance(40):
			n.domain = strings.ToLower(n.name)
		case w.chance(30) && !strings.Contains(n.remotes, "hub: true"): // a spoke with two connections to one cluster is a loop
			n.cluster, n.isRouted = n.name, true
			twin := w.add(n.name+"b", n.accounts)
			twin.cluster = n.cluster
			twin.isRouted = true
			twin.hub = hub
			twin.system = n.system
			twin.remotes = n.remotes
		}
	}
	return w
}

func (w *world) add(name, accounts string) *node {
	n := &node{name: name, ip: fmt.Sprintf("10.0.0.%d", len(w.nodes)+1), accounts: accounts}
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) drawRemote(hub *node) string {
	text := fmt.Sprintf(`{ url: "nats-leaf://%sleaf:x@%s:7422", account: %s, ignore_discovered_servers: true`,
		w.one("A", "A", "B"), hub.ip, w.one("A", "A", "B"))
	var exports string
	if w.chance(40) {
		exports = w.linkRule(fmt.Sprintf("\ndeny_exports: [%q]", w.one(patterns...)))
	}
	if w.chance(40) {
		text += w.linkRule(fmt.Sprintf("\ndeny_imports: [%q]", w.one(patterns...)))
	}
	if w.chance(25) {
		text += w.linkRule("\n" + w.one("request_isolation", "request_isolation", "isolate") + ": true")
	}
	if w.chance(15) {
		text += "\nhub: true"
	}
	return text + exports + " }"
}

// drawPermission returns a deny list, an allow list or both.
func (w *world) drawPermission(withQueues bool) string {
	entry := func() string {
		if withQueues && w.chance(20) {
			return w.one(patterns...) + " q"
		}
		return w.one(patterns...)
	}
	var lists []string
	if w.chance(35) {
		lists = append(lists, fmt.Sprintf("allow: [%q, %q, %q, %s]", entry(), entry(), entry(), alwaysAllowed))
	}
	if len(lists) == 0 || w.chance(30) {
		lists = append(lists, fmt.Sprintf("deny: [%q]", entry()))
	}
	return "{ " + strings.Join(lists, ", ") + " }"
}

func (w *world) drawUser(name string) string {
	var rules []string
	if w.chance(35) {
		rules = append(rules, "publish: "+w.drawPermission(false))
	}
	if w.chance(45) {
		rules = append(rules, "subscribe: "+w.drawPermission(true))
	}
	isLeafnode := strings.HasSuffix(name, "leaf")
	// With allow_responses, a hub does not tell its leafnode the publish permission.
	if isLeafnode && len(rules) > 0 && strings.HasPrefix(rules[0], "publish: { allow") && w.chance(50) {
		rules = append(rules, "allow_responses: true")
	}
	if len(rules) == 0 || (isLeafnode && w.isOpen) {
		return fmt.Sprintf("{ user: %s, password: x }", name)
	}
	return fmt.Sprintf("{ user: %s, password: x, permissions: { %s } }", name, strings.Join(rules, ", "))
}

// drawAccounts returns an accounts block. B may import a stream of A, and A a service of B, unless it has forgotten to.
func (w *world) drawAccounts() string {
	body := make(map[string][]string)
	var exportsOfA, importsOfB string
	if w.chance(50) {
		exportsOfA = `exports: [ { stream: "a.*" } ]`
		importsOfB = fmt.Sprintf(`imports: [ { stream: { account: A, subject: "a.*" }, to: %q, allow_trace: true } ]`, w.one("a.*", "c.*"))
	}
	body["A"], body["B"] = []string{exportsOfA}, []string{importsOfB}
	if w.chance(50) {
		body["B"] = append(body["B"], `exports: [ { service: "b.*", allow_trace: true } ]`)
		if w.chance(70) {
			body["A"] = append(body["A"], fmt.Sprintf(`imports: [ { service: { account: B, subject: "b.*" }, to: %q } ]`, w.one("b.*", "c.*")))
		}
	}
	text := "accounts {\nSYS { users: [ { user: SYS, password: x } ] }\n"
	for _, name := range worldAccounts {
		lines := append(body[name], "JETSTREAM")
		from := w.one(literals...)
		if w.chance(30) {
			lines = append(lines, fmt.Sprintf("mappings: { %q: %q }", from, w.one(literals...)))
		} else if w.chance(5) {
			lines = append(lines, fmt.Sprintf("mappings: { %q: [ { destination: %[1]q, weight: 0%% } ] }", from))
		}
		users := []string{fmt.Sprintf("{ user: %s, password: x }", name), w.drawUser(name + "1"), w.drawUser(name + "2"), w.drawUser(name + "leaf")}
		text += fmt.Sprintf("%s {\n%s\nusers: [\n%s\n] }\n", name, strings.Join(lines, "\n"), strings.Join(users, "\n"))
	}
	return text + "}\n"
}

// config returns the configuration file of a server.
func (w *world) config(n *node, storeDir string) string {
	text := fmt.Sprintf("server_name: %s\nsystem_account: SYS\nleafnodes { listen: \"%s:7422\", compression: off, isolate: %t, remotes: [\n%s\n] }\n",
		n.name, n.ip, n.isIsolating, n.remotes)
	if n.domain == "" {
		text += strings.ReplaceAll(n.accounts, "JETSTREAM", "")
	} else {
		text += strings.ReplaceAll(n.accounts, "JETSTREAM", "jetstream: enabled") +
			fmt.Sprintf("jetstream { domain: %s, store_dir: %q\n%s }\n", n.domain, storeDir, n.storageLimits)
	}
	var routes, gateways []string
	for _, other := range w.nodes {
		switch {
		case other == n:
		case other.cluster == n.cluster:
			routes = append(routes, fmt.Sprintf(`"nats://%s:6222"`, other.ip))
		case other.hub != nil:
		case !slices.ContainsFunc(gateways, func(g string) bool { return strings.Contains(g, "name: "+other.cluster) }):
			gateways = append(gateways, fmt.Sprintf(`{ name: %s, url: "nats://%s:7222" }`, other.cluster, other.ip))
		}
	}
	if n.isRouted {
		text += fmt.Sprintf("cluster { name: %s, listen: \"%s:6222\", routes: [%s]\n%s }\n", n.cluster, n.ip, strings.Join(routes, ", "), n.permissions)
	}
	if n.hasGateways {
		text += fmt.Sprintf("gateway { name: %s, listen: \"%s:7222\", gateways: [%s] }\n", n.cluster, n.ip, strings.Join(gateways, ", "))
	}
	if n.edit != nil {
		return n.edit.Replace(text)
	}
	return text
}
