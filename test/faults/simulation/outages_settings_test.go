package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/test/faults/outages"
)

// edgeLink is how the edge server is connected to the cluster. The applications use the edge server if there is one.
type edgeLink int

const (
	noEdge edgeLink = iota
	byLeafnode
	byGateway
)

// maxEdgeDelay is the longest time that the link between the edge server and the cluster takes, one way.
const maxEdgeDelay = 10 * time.Millisecond

// setting is a way to set up the servers and to reach them.
type setting struct {
	name        string
	hasOperator bool
	edge        edgeLink
	hasDevices  bool // the applications are MQTT devices
}

var settings = []setting{
	{name: "direct"},
	{name: "operator", hasOperator: true},
	{name: "leafnode", edge: byLeafnode},
	{name: "gateway", edge: byGateway},
	{name: "mqtt", hasDevices: true},
}

// logins are the accounts of a run, and a user for each.
type logins struct {
	config   string // the part of a server's configuration that defines them
	account  string // of the applications
	app, sys nats.Option
}

func newPasswordLogins() logins {
	return logins{
		config: `accounts { APP { jetstream: enabled, users: [{user: app, password: x}] }, SYS { users: [{user: sys, password: x}] } }
			system_account: SYS`,
		account: "APP", app: nats.UserInfo("app", "x"), sys: nats.UserInfo("sys", "x"),
	}
}

func newOperatorLogins() logins {
	operator := must(nkeys.CreateOperator())
	newAccount := func(limits jwt.JetStreamLimits) (id, token string, login nats.Option) {
		key, user := must(nkeys.CreateAccount()), must(nkeys.CreateUser())
		account, userClaims := jwt.NewAccountClaims(must(key.PublicKey())), jwt.NewUserClaims(must(user.PublicKey()))
		account.Limits.JetStreamLimits = limits
		return account.Subject, must(account.Encode(operator)), nats.UserJWTAndSeed(must(userClaims.Encode(key)), string(must(user.Seed())))
	}
	appID, appToken, app := newAccount(jwt.JetStreamLimits{MemoryStorage: 1 << 28, DiskStorage: 1 << 28, Streams: 10, Consumer: 1000})
	sysID, sysToken, sys := newAccount(jwt.JetStreamLimits{})
	config := fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %s: %s, %s: %s }",
		must(jwt.NewOperatorClaims(must(operator.PublicKey())).Encode(operator)), sysID, appID, appToken, sysID, sysToken)
	return logins{config: config, account: appID, app: app, sys: sys}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newPlan returns the plan of the servers: first those of the cluster, and then the edge server.
func (m *maintenance) newPlan() *plan {
	m.logins = newPasswordLogins()
	if m.setting.hasOperator {
		m.logins = newOperatorLogins()
	}
	members := outages.Servers
	if m.operation.needsSpare {
		members++
	}
	p := &plan{seed: m.seed, servers: members, configs: map[string]string{}}
	p.hasSlowClients = slices.ContainsFunc(m.activities, func(a outages.Activity) bool { return reconnectWaits[a.Name] > 0 })
	if m.setting.edge != noEdge {
		p.servers++
	}
	for i := range p.servers {
		var delays []time.Duration
		for j := range p.servers {
			longest := maxHealthyDelay
			if max(i, j) == members {
				longest = maxEdgeDelay
			}
			delays = append(delays, between(m.random, 50*time.Microsecond, longest))
		}
		p.delays = append(p.delays, delays)
		p.configs[simserver.Name(i)] = m.newConfig(i, members)
	}
	return p
}

// newConfig returns the configuration of a server, beside a cluster of the given size.
func (m *maintenance) newConfig(i, members int) string {
	urls := func(user string, port, from, to int) string {
		var list []string
		for j := from; j < to; j++ {
			list = append(list, fmt.Sprintf(`"nats://%s%s:%d"`, user, simserver.IP(j), port))
		}
		return "[" + strings.Join(list, ", ") + "]"
	}
	ip, isEdge := simserver.IP(i), i == members
	lines := []string{"server_name: " + simserver.Name(i), "listen: " + ip + clientPort}
	if m.setting.edge == byLeafnode {
		lines = append(lines, `default_js_domain { APP: "" }`) // lets $JS.API cross the link
	}
	if isEdge && m.setting.edge == byLeafnode {
		return strings.Join(append(lines,
			"accounts { APP { users: [{user: app, password: x}] } }",
			fmt.Sprintf("leafnodes { remotes: [{account: APP, urls: %s}] }", urls("app:x@", 7422, 0, members)),
		), "\n")
	}
	cluster, routes := "C", urls("", routePort, 0, members)
	if isEdge {
		cluster, routes = "E", urls("", routePort, i, i+1)
	}
	lines = append(lines, m.logins.config, "jetstream { max_mem: 1GB, max_file: 1GB }",
		fmt.Sprintf("cluster { name: %s, listen: %s:%d, routes: %s }", cluster, ip, routePort, routes))
	switch {
	case m.setting.edge == byLeafnode:
		lines = append(lines, fmt.Sprintf("leafnodes { listen: %s:7422 }", ip))
	case m.setting.edge == byGateway:
		lines = append(lines, fmt.Sprintf("gateway { name: %s, listen: %s:7222, gateways: [{name: C, urls: %s}, {name: E, urls: %s}] }",
			cluster, ip, urls("", 7222, 0, members), urls("", 7222, members, members+1)))
	case m.setting.hasDevices:
		lines = append(lines, "mqtt { listen: "+ip+mqttPort+" }")
	}
	return strings.Join(lines, "\n")
}

// connectApplication implements outages.Config.Connect. The feeds stay in the cluster, so that the streams are created
// there.
func (m *maintenance) connectApplication(activity string, first int) (*nats.Conn, error) {
	servers := slices.Concat(m.machines[first:outages.Servers], m.machines[:first])
	if m.setting.edge != noEdge && activity != "feed" {
		servers = m.machines[len(m.machines)-1:]
	}
	d := &dialer{isPaced: slices.Contains(pacedActivities, activity), reconnectWait: reconnectWaits[activity]}
	return m.connect(servers, m.logins.app, d)
}

// connect returns a connection that begins with the first of the servers. Its other options are the library's defaults.
func (m *maintenance) connect(servers []*machine, login nats.Option, d *dialer) (*nats.Conn, error) {
	var urls []string
	for _, server := range servers {
		urls = append(urls, server.ip+clientPort)
	}
	d.host, d.delay = m.net.Host(clientIP), m.drawClientDelay()
	return nats.Connect(strings.Join(urls, ","), nats.DontRandomize(), login, d.install)
}

func (m *maintenance) drawClientDelay() time.Duration {
	return between(m.random, 50*time.Microsecond, maxClientDelay)
}
