package reference_test

import (
	"io"
	"net"
	"strings"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// dialScenarios compare whom the dialing side of a link accepts, and what it presents.
func dialScenarios() (scenarios []scenario) {
	const password = "authorization {user: r, password: pw}"
	for name, c := range map[string]struct{ listener, dialer string }{
		"trusted":         {tlsOnly, tlsOnly},
		"other-authority": {tlsBlock("foreign-server", ""), tlsOnly},
		"other-name":      {tlsBlock("stranger", ""), tlsOnly},
		"not-pinned":      {tlsOnly, tlsPinned("")},
		"no-tls":          {"", tlsOnly},
		"insecure":        {tlsBlock("foreign-server", ""), tlsBlock("server", "insecure: true")},
	} {
		scenarios = append(scenarios,
			dialScenario("leaf-"+name, "leaf", hubBlock(c.listener), remoteBlock("", c.dialer)),
			dialScenario("route-"+name, "a_route", unpooled("a", c.listener), unpooled("b", c.dialer, "a")),
			dialScenario("gateway-"+name, "a_gateway", gatewayBlock("a", c.listener), gatewayBlock("b", c.dialer, "a")))
	}
	return append(scenarios,
		dialScenario("leaf-tls-scheme", "leaf", hubBlock(""), strings.Replace(remoteBlock("", ""), "nats://", "tls://", 1)),
		dialScenario("route-url-without-password", "a_route", unpooled("a", password), unpooled("b", password, "a")),
		dialScenario("gateway-url-without-password", "a_gateway", gatewayBlock("a", password), gatewayBlock("b", password, "a")),
		dialScenario("gateway-unknown", "a_gateway", gatewayBlock("a", "reject_unknown_cluster: true"), gatewayBlock("b", "", "a")))
}

// unpooled returns a cluster block for routes of one connection each.
func unpooled(own, options string, others ...string) string {
	return clusterBlock(own, "pool_size: -1\n"+options, others...)
}

// dialScenario lets b dial a through a relay. The link is up if a message passes, and down if a connection ends first.
func dialScenario(name, port, listenerConfig, dialerConfig string) scenario {
	return scenario{name: "dial/" + name, play: func(r *run) {
		atA := r.start("a", listenerConfig).connect()
		hasEnded := r.relay("relay", port)
		atB := r.start("b", strings.Replace(dialerConfig, "<"+port+">", "<relay>", 1)).connect()
		isUp := r.pathOf(atB, atA).passesMarkerBefore(hasEnded.Load)
		r.note("link", "state", choose(isUp, "up", "down"))
	}}
}

// relay forwards connections from one address to another, and tells when the first of them has ended.
func (r *run) relay(from, to string) (hasEnded *atomic.Bool) {
	hasEnded = new(atomic.Bool)
	l := testutil.MustIn[net.Listener](r.t)(net.Listen("tcp", r.addr(from)))
	r.t.Cleanup(func() { l.Close() })
	target := r.addr(to)
	pump := func(dst, src net.Conn) {
		io.Copy(dst, src)
		dst.Close()
		hasEnded.Store(true)
	}
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			go pump(near, far)
			go pump(far, near)
		}
	}()
	return hasEnded
}
