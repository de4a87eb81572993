package process_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Where the servers get their accounts from.
const (
	configured     = "configured accounts"
	memoryResolver = "memory resolver"
	fullResolver   = "full resolver"
	cacheResolver  = "cache resolver" // the first two servers have full ones
	urlResolver    = "URL resolver"
)

// setup is what the system is made of.
type setup struct {
	accounts            string
	first, second, leaf int    // servers in the cluster, in one behind a gateway, and in a leaf cluster
	cipher              string // empty without encryption
	tls                 bool   // for clients and all links
	syncInterval        bool
	limits              string // of the first account
}

func (s setup) String() string {
	return fmt.Sprintf("set-up: %s, %s, servers %d, second cluster %d, leaf cluster %d, cipher %q, TLS %t, sync_interval %t",
		s.accounts, s.limits, s.first, s.second, s.leaf, s.cipher, s.tls, s.syncInterval)
}

// domain is the servers of one meta group.
type domain struct {
	name     string
	clusters []string
	servers  []*server
	system   *account
}

func (w *world) drawSetup() {
	shape := pick(w.rng, [3]int{3}, [3]int{3}, [3]int{3}, [3]int{4}, [3]int{5}, [3]int{3, 2}, [3]int{3, 2}, [3]int{3, 0, 2}, [3]int{3, 0, 3})
	w.setup = setup{
		accounts: pick(w.rng, configured, configured, memoryResolver, fullResolver, fullResolver, cacheResolver, urlResolver),
		first:    shape[0], second: shape[1], leaf: shape[2],
		cipher: pick(w.rng, "", "", "aes", "chachapoly"), tls: w.rng.IntN(3) == 0, syncInterval: w.rng.IntN(4) == 0,
	}
	w.hub = newDomain("hub")
	w.addCluster(w.hub, "east", w.setup.first)
	w.addCluster(w.hub, "west", w.setup.second)
	first := w.newAccount()
	w.setup.limits = first.describeLimits()
	if w.setup.leaf > 0 {
		w.edge = newDomain("edge")
		w.addCluster(w.edge, "leaf", w.setup.leaf)
		w.accounts = append(w.accounts, &account{name: first.name, id: first.name, domain: w.edge})
	}
}

func newDomain(name string) *domain {
	d := &domain{name: name}
	d.system = &account{name: "SYS", id: "SYS", domain: d}
	return d
}

// addCluster adds servers. All but the first have the tag "upper", and all but the last "lower".
func (w *world) addCluster(d *domain, name string, size int) {
	for i := range size {
		slot := fmt.Sprint(name, i+1)
		srv := &server{slot: slot, name: slot, domain: d, cluster: name}
		if i > 0 {
			srv.tags = append(srv.tags, "upper")
		}
		if i < size-1 {
			srv.tags = append(srv.tags, "lower")
		}
		d.servers, w.servers = append(d.servers, srv), append(w.servers, srv)
	}
	if size > 0 {
		d.clusters = append(d.clusters, name)
	}
}

// start starts the servers of the set-up.
func (w *world) start() {
	harness.Binary(w.t)
	w.begin = time.Now()
	w.dir = testutil.MustIn[string](w.t)(os.MkdirTemp("", "midge-operations")) // it outlives a failed test
	w.note("%v", w.setup)
	if w.setup.tls {
		w.authority = harness.NewAuthority(w.t)
	}
	if w.setup.accounts != configured {
		w.startOperator()
	}
	for _, srv := range w.servers {
		srv.dir, srv.mqttAddr = filepath.Join(w.dir, srv.slot), harness.FreeAddr(w.t)
		srv.routeAddr = harness.FreeAddr(w.t)
		srv.gatewayPort = harness.FreePort(w.t)
		srv.leafPort = harness.FreePort(w.t)
		if w.setup.tls {
			cert, key := w.authority.Issue(w.t, srv.slot, "")
			srv.tls = fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: 10 }", cert, key, w.authority.File)
		}
	}
	for _, srv := range w.hub.servers {
		w.startServer(srv)
	}
	w.pushAccount(w.accounts[0])
	w.pushAccount(w.devices.account)
	if w.edge != nil {
		w.await(time.Now().Add(settleTime), "the hub starts", func() error { return w.checkHealth(w.hub) })
		for _, srv := range w.edge.servers {
			w.startServer(srv)
		}
	}
	w.startDevices()
	w.judge()
}

// config returns the configuration file of a server, with the accounts that the model has now.
func (w *world) config(srv *server) string {
	var b strings.Builder
	fmt.Fprintf(&b, "server_name: %s\nserver_tags: [%s]\nlog_file: %q\nmax_payload: %d\n%s\n",
		srv.name, strings.Join(srv.tags, ","), srv.logFile(), 1<<20+srv.reloads, srv.tls)
	fmt.Fprintf(&b, "mqtt {\n listen: %q\n %s\n}\n", srv.mqttAddr, srv.tls)
	fmt.Fprintf(&b, "jetstream {\n store_dir: %q\n max_file: 1GB\n max_mem: 1GB\n", srv.storeDir())
	if w.edge != nil {
		fmt.Fprintf(&b, " domain: %s\n", srv.domain.name)
	}
	if w.setup.cipher != "" {
		fmt.Fprintf(&b, " cipher: %s\n key: \"the key of %s\"\n", w.setup.cipher, srv.slot)
	}
	if w.setup.syncInterval {
		b.WriteString(" sync_interval: \"2m\"\n")
	}
	cluster := harness.Cluster{Name: srv.cluster, Listen: srv.routeAddr, Options: srv.tls}
	for _, o := range filter(srv.domain.servers, func(o *server) bool { return o.cluster == srv.cluster }) {
		cluster.Routes = append(cluster.Routes, o.routeAddr)
	}
	b.WriteString("}" + cluster.String())
	if len(srv.domain.clusters) > 1 {
		fmt.Fprintf(&b, "gateway {\n name: %s\n listen: \"127.0.0.1:%d\"\n %s\n gateways: [\n", srv.cluster, srv.gatewayPort, srv.tls)
		for _, name := range srv.domain.clusters {
			fmt.Fprintf(&b, "  {name: %s, urls: %s}\n", name, urls(srv.domain, name, "", func(o *server) int { return o.gatewayPort }))
		}
		b.WriteString(" ]\n}\n")
	}
	if srv.domain == w.edge {
		fmt.Fprintf(&b, "leafnodes { remotes: [\n%s\n%s\n] }\n", w.remote(srv, w.hub.system), w.remote(srv, w.accounts[0]))
	} else if w.edge != nil {
		fmt.Fprintf(&b, "leafnodes {\n listen: \"127.0.0.1:%d\"\n %s\n}\n", srv.leafPort, srv.tls)
	}
	if w.operator != nil && srv.domain == w.hub {
		return b.String() + w.resolverConfig(srv)
	}
	return b.String() + w.accountsConfig(srv.domain)
}

// urls returns a list with one listener of each server of a cluster.
func urls(d *domain, cluster, user string, port func(*server) int) string {
	var list []string
	for _, srv := range d.servers {
		if srv.cluster == cluster {
			list = append(list, fmt.Sprintf(`"nats://%s127.0.0.1:%d"`, user, port(srv)))
		}
	}
	return "[" + strings.Join(list, ", ") + "]"
}

// remote binds the leaf's account to the hub's account of the same name.
func (w *world) remote(srv *server, acc *account) string {
	user, credentials := acc.name+":secret@", ""
	if w.operator != nil {
		user, credentials = "", fmt.Sprintf("credentials: %q", acc.credentials)
	}
	return fmt.Sprintf(" {\n  account: %s\n  urls: %s\n  %s\n  %s\n }",
		acc.name, urls(w.hub, "east", user, func(o *server) int { return o.leafPort }), credentials, srv.tls)
}

func (w *world) accountsConfig(d *domain) string {
	text := "system_account: SYS\naccounts {\n SYS { users: [{user: SYS, password: secret}] }\n"
	for _, acc := range w.accountsToConfigure(d) {
		limits := "enabled"
		if acc.maxStreams > 0 {
			limits = fmt.Sprintf("{max_file: %d, max_mem: %[1]d, max_streams: %d}", acc.maxBytes, acc.maxStreams)
		}
		text += fmt.Sprintf(" %s { jetstream: %s, users: [{user: %[1]s, password: secret}] }\n", acc.name, limits)
	}
	return text + "}\n"
}

func (w *world) resolverConfig(srv *server) string {
	dir := filepath.Join(srv.dir, "jwt")
	resolver, preload := fmt.Sprintf(`{type: full, dir: %q, allow_delete: true, interval: "1s"}`, dir), []*account{w.hub.system}
	switch {
	case w.setup.accounts == memoryResolver:
		resolver, preload = "MEMORY", append(preload, w.accountsToConfigure(w.hub)...)
	case w.setup.accounts == urlResolver:
		return fmt.Sprintf("operator: %s\nresolver: URL(\"%s/\")\n", w.operator.token, w.operator.url)
	case w.setup.accounts == cacheResolver && slices.Index(w.servers, srv) >= 2:
		resolver = fmt.Sprintf(`{type: cache, dir: %q}`, dir)
	}
	text := fmt.Sprintf("operator: %s\nresolver: %s\nresolver_preload {\n", w.operator.token, resolver)
	for _, acc := range preload {
		text += fmt.Sprintf(" %s: %s\n", acc.id, acc.token)
	}
	return text + "}\n"
}
