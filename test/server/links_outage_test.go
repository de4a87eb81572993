package server_test

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const outageAccounts = `
	system_account: SYS
	accounts { SYS { users: [{user: sys, password: x}] }, APP { users: [{user: app, password: x}] }, OTHER { users: [{user: other, password: x}] } }
`

// awaitText repeats a request until its response has all parts, except those that begin with "!". No response may have
// a password.
func awaitText(t *testing.T, nc *nats.Conn, subject, body string, parts ...string) {
	t.Helper()
	var got string
	defer func() {
		if t.Failed() {
			t.Logf("the response is %s", got)
		}
	}()
	harness.WaitUntil(t, fmt.Sprintf("the response has %q", parts), func() bool {
		got = strings.ReplaceAll(string(harness.Request(t, nc, subject, body).Data), `\"`, "'")
		if strings.Contains(got, "s3cret") {
			t.Errorf("a password is shown: %s", got)
		}
		for _, part := range parts {
			if text, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(got, text) == isUnwanted {
				return false
			}
		}
		return true
	})
}

func awaitExplanation(t *testing.T, srv harness.Server, user string, parts ...string) {
	t.Helper()
	sys := harness.Connect(t, srv, nats.UserInfo("sys", "x"))
	awaitText(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".EXPLAIN", fmt.Sprintf(`{"user":%q,"subject":"a"}`, user), parts...)
}

func awaitGaps(t *testing.T, srv harness.Server, parts ...string) {
	t.Helper()
	awaitText(t, harness.Connect(t, srv, nats.UserInfo("app", "x")), "$JS.API."+drops.FindRequest, "{}", parts...)
}

// An explanation names a link that is down with its error, at both ends. An ordinary user gets the cause without the
// error. [I-24]
func TestOutagesAreNamed(t *testing.T) {
	t.Parallel()
	const (
		route   = `cluster { name: C, listen: "127.0.0.1:-1", routes: ["nats://u:s3cret@%s"] }`
		gateway = `gateway { name: NEAR, listen: "127.0.0.1:-1", gateways: [{name: FAR, url: "nats://u:s3cret@%s"}] }`
		remote  = `leafnodes { remotes: [{url: "nats://app:s3cret@%s", account: APP}] }`
	)
	for name, c := range map[string]struct{ near, far, cause, detail, refusal string }{
		"route to nobody": {route, "", "it cannot be reached", "refused", ""},
		"route name":      {route, `cluster { name: c, listen: %q }`, "the cluster names differ", "'C' here, 'c' on server 'far'", "route"},
		"route password": {
			route, `cluster { name: C, listen: %q, authorization {user: u, password: p} }`, "the credentials are refused", "Authorization Violation", "route",
		},
		"gateway to nobody": {gateway, "", "it cannot be reached", "refused", ""},
		"gateway name":      {gateway, `gateway { name: ELSE, listen: %q }`, "the gateway's name or port is not the expected one", "this is 'ELSE'", ""},
		"gateway unknown": {
			gateway, `gateway { name: FAR, listen: %q, reject_unknown_cluster: true }`,
			"the gateway's name or port is not the expected one", "rejected", "gateway connection",
		},
		"gateway password": {
			gateway, `gateway { name: FAR, listen: %q, authorization {user: u, password: p} }`,
			"the credentials are refused", "Authorization Violation", "gateway connection",
		},
		"remote to nobody": {remote, "", "it cannot be reached", "refused", ""},
		"remote password":  {remote, `leafnodes { listen: %q }`, "the credentials are refused", "Authorization Violation", "leafnode connection"},
		"remote port":      {remote, `cluster { name: C, listen: %q }`, "the port does not answer as this kind of link does", "wrong port", ""},
		"remote TLS":       {strings.Replace(remote, "nats:", "tls:", 1), `leafnodes { listen: %q }`, "the TLS handshake has failed", "tls handshake", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := harness.FreeAddr(t)
			var far harness.Server
			if c.far != "" {
				far = harness.StartEmbedded(t, "server_name: far"+outageAccounts+fmt.Sprintf(c.far, addr))
			}
			near := harness.StartEmbedded(t, "server_name: near"+outageAccounts+fmt.Sprintf(c.near, addr))
			awaitExplanation(t, near, "app", "server 'near' has no ", c.cause, c.detail, `"likely_cause"`, "!Check the spelling")
			awaitGaps(t, near, `"why":"`+c.cause+`","link_down":true`)
			if c.refusal != "" {
				awaitExplanation(t, far, "app", "server 'far' has refused a "+c.refusal+" from 127.0.0.1", c.cause)
			}
			if c.near == remote {
				awaitExplanation(t, near, "other", "no interest", "!has no")
			}
		})
	}
}

// The outage of another server is named too, and ends when the link is up. A route to the server itself is none. [I-24]
func TestOutageEnds(t *testing.T) {
	t.Parallel()
	oneAddr, hubAddr := harness.FreeAddr(t), harness.FreeAddr(t)
	one := harness.StartEmbedded(t, "server_name: one"+outageAccounts+harness.Cluster{Listen: oneAddr, Routes: []string{oneAddr}}.String())
	two := harness.StartEmbedded(t, "server_name: two"+outageAccounts+harness.Cluster{}.WithRoutesTo(one).String()+
		fmt.Sprintf(`leafnodes { reconnect: 1, remotes: [{url: "nats://app:x@%s", account: APP}] }`, hubAddr))
	awaitExplanation(t, one, "app", "server 'two' has no leafnode connection to the hub at "+hubAddr, "!has no route")
	hub := harness.StartEmbedded(t, "server_name: hub"+outageAccounts+fmt.Sprintf(`leafnodes { listen: %q }`, hubAddr))
	awaitExplanation(t, one, "app", "no interest", "!has no", "!likely_cause")
	awaitGaps(t, hub, `"server":"one"`)
	two.Stop(t)
	awaitGaps(t, hub, "it disconnected at")
	awaitExplanation(t, hub, "app", "no interest", "!two") // it had no subscriber [I-56]
	awaitExplanation(t, one, "app", "no interest", "!two")
}

func TestOpaqueDomainHidesOutages(t *testing.T) {
	t.Parallel()
	addr := harness.FreeAddr(t)
	srv := harness.StartEmbedded(t, "trace { view: opaque }"+outageAccounts+harness.Cluster{Routes: []string{addr}}.String())
	awaitGaps(t, srv, "a part of", "!"+addr, "!link_down")
}

func startEdge(t *testing.T, hubAddr string) harness.Server {
	t.Helper()
	return harness.StartEmbedded(t, "server_name: edge"+outageAccounts+fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:x@%s", account: APP}] }`, hubAddr))
}

// A server that closes a route after its INFO, even without an error, has never accepted it, and is not lost.
func TestRefusedRouteIsNotLost(t *testing.T) {
	t.Parallel()
	l := listenOnLoopback(t)
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			fmt.Fprint(nc, `INFO {"server_id":"FAR","server_name":"far","cluster":"C","auth_required":true}`+"\r\n")
			for lines := bufio.NewScanner(nc); lines.Scan() && !strings.HasPrefix(lines.Text(), "INFO"); {
			}
			nc.Close()
		}
	}()
	srv := harness.StartEmbedded(t, outageAccounts+harness.Cluster{Name: "C", Routes: []string{l.Addr().String()}}.String())
	awaitExplanation(t, srv, "app", "the handshake has failed", "!has lost")
}

func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestOutageOfStalledHub(t *testing.T) {
	t.Parallel()
	remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", account: APP, first_info_timeout: "50ms"}] }`, listenOnLoopback(t).Addr())
	awaitExplanation(t, harness.StartEmbedded(t, outageAccounts+remote), "app", "but does not answer", "stalled")
}

// The limit is a cause of its own, and the refusal is forgotten once the leafnode has connected.
func TestOutageOfFullAccount(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, strings.Replace(outageAccounts, "APP {", "APP { limits: {max_leafnodes: 1},", 1)+`leafnodes { listen: "127.0.0.1:-1" }`)
	first := harness.OpenLeaf(t, hub)
	first.Send(t, `CONNECT {"user":"app","pass":"x","name":"first"}|`)
	awaitGaps(t, hub, `"server":"first"`)
	awaitExplanation(t, startEdge(t, hub.LeafAddr()), "app", "limit of leafnode connections", "raise max_leafnodes")
	awaitExplanation(t, hub, "app", "has refused")
	first.Close()
	awaitExplanation(t, hub, "app", "no interest", "!has refused")
}

func TestOwnRouteWithBadCertificateIsNoOutage(t *testing.T) {
	t.Parallel()
	addr := harness.FreeAddr(t)
	cert, key := harness.NewAuthority(t).Issue(t, "one", "")
	srv := harness.StartEmbedded(t, outageAccounts+
		fmt.Sprintf(`cluster { name: C, listen: %q, routes: ["nats://%[1]s"], tls { cert_file: %q, key_file: %q, ca_file: %q } }`,
			addr, cert, key, harness.NewAuthority(t).File))
	awaitExplanation(t, srv, "app", "has refused a route", "!has no route")
}

func TestDomainHidesLostLeafnode(t *testing.T) {
	t.Parallel()
	for view, gap := range map[string]string{"opaque": "a part of", "none": "a tracing domain"} {
		hub := harness.StartEmbedded(t, "trace { view: "+view+" }"+outageAccounts+`leafnodes { listen: "127.0.0.1:-1" }`)
		edge := startEdge(t, hub.LeafAddr())
		awaitGaps(t, hub, `"server":"edge"`)
		edge.Stop(t)
		awaitGaps(t, hub, gap, "!edge")
	}
}
