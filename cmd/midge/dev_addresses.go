package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/cmd/midge/internal/forward"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/server"
)

const (
	defaultMonitorPort = 8222
	defaultControlPort = 8220
)

// devAddresses holds the flags of midge dev that decide where the servers listen.
type devAddresses struct {
	servers                     int
	host, advertise             string
	port, httpPort, controlPort int

	forwarder forward.Forwarder
}

func (a *devAddresses) registerAddressFlags(f *pflag.FlagSet) {
	f.IntVar(&a.servers, "servers", 1, "`number` of servers, which are named s1, s2 and so on")
	f.StringVarP(&a.host, "addr", "a", "", "`host` to listen on (default 127.0.0.1; 0.0.0.0 in the container image)")
	f.IntVarP(&a.port, "port", "p", conf.DefaultPort, "client `port` of s1; the other servers take the next ports; -1 for free ports")
	f.IntVarP(&a.httpPort, "http_port", "m", 0, "monitoring `port` of s1, likewise; 0 for none (default 8222; free with -p)")
	f.IntVar(&a.controlPort, "control-port", 0, "`port` of the control API; -1 for a free port (default 8220; free with -p)")
	f.StringVar(&a.advertise, "advertise", "", "`host` at which clients are told to find the servers, with the same port numbers")
}

// fillAddressDefaults fills in the defaults that depend on other flags, and checks the result.
func (a *devAddresses) fillAddressDefaults(f *pflag.FlagSet, inImage bool) error {
	host := "127.0.0.1"
	httpPort := defaultMonitorPort
	controlPort := defaultControlPort
	if inImage {
		host = "0.0.0.0"
	} else if f.Changed("port") {
		// An explicit client port suggests that several instances are running, so avoid the fixed default ports.
		httpPort, controlPort = server.RANDOM_PORT, server.RANDOM_PORT
	}
	a.host = cmp.Or(a.host, host)
	a.port = cmp.Or(a.port, conf.DefaultPort)
	a.controlPort = cmp.Or(a.controlPort, controlPort)
	if !f.Changed("http_port") {
		a.httpPort = httpPort
	}
	lastPort := max(nthPort(a.port, a.servers-1), nthPort(a.httpPort, a.servers-1), a.controlPort)
	switch {
	case a.servers < 1 || a.servers > devcluster.MaxServers:
		return fmt.Errorf("--servers must be from 1 to %d, not %d", devcluster.MaxServers, a.servers)
	case min(a.port, a.httpPort, a.controlPort) < server.RANDOM_PORT || lastPort > math.MaxUint16:
		return fmt.Errorf("each server's ports must be from 1 to %d, or -1 for free ports", math.MaxUint16)
	case strings.ContainsAny(a.advertise, ":/ ") && net.ParseIP(a.advertise) == nil:
		return fmt.Errorf("--advertise takes a host without a port, not %q", a.advertise)
	case a.advertise != "" && a.port == server.RANDOM_PORT:
		return fmt.Errorf("--advertise needs fixed ports, not -p %d", a.port)
	}
	return nil
}

// nthPort returns the port of the server with the given index, counting up from the first server's port. The special
// values 0 and -1 are returned unchanged.
func nthPort(first, index int) int {
	if first <= 0 {
		return first
	}
	return first + index
}

// usesForwarders reports whether TCP proxies (see package forward) listen on the public ports in place of the servers.
// They are needed if a cluster listens on all interfaces, as in a container, and has no address to advertise to
// clients.
func (a *devAddresses) usesForwarders() bool {
	return a.servers > 1 && netx.IsWildcard(a.host) && a.advertise == ""
}

// isLocalClient reports whether the client at the other end of a server's connection has connected over loopback.
func (a *devAddresses) isLocalClient(nc net.Conn) bool {
	if a.usesForwarders() {
		return isLoopback(a.forwarder.ClientAddr(nc))
	}
	return isLoopback(nc.RemoteAddr())
}

// setAddresses sets the listeners in the options of the server with the given index.
func (a *devAddresses) setAddresses(index int, o *conf.Options) {
	if !a.usesForwarders() {
		o.Host = a.host
		o.Port = nthPort(a.port, index)
		o.HTTPPort = nthPort(a.httpPort, index)
		if a.advertise != "" {
			o.ClientAdvertise = netx.JoinHostPort(a.advertise, o.Port)
			if o.Websocket.Port > 0 {
				o.Websocket.Advertise = netx.JoinHostPort(a.advertise, o.Websocket.Port)
			}
		}
		return
	}
	// The client and monitoring listeners use free loopback ports behind the forwarders. The WebSocket, MQTT and
	// leafnode listeners have no forwarders, so they default to the public host.
	o.Cluster.NoAdvertise, o.LeafNode.NoAdvertise = true, true
	if a.httpPort != 0 {
		o.HTTPPort = server.RANDOM_PORT
	}
	for _, host := range []*string{&o.Websocket.Host, &o.MQTT.Host, &o.LeafNode.Host} {
		*host = cmp.Or(*host, a.host)
	}
}

func (a *devAddresses) listen(port int) (net.Listener, error) {
	return netx.Listen(netx.JoinHostPort(a.host, max(port, 0)))
}

// publicHost returns the host for the URLs that midge dev prints.
func (a *devAddresses) publicHost() string { return cmp.Or(a.advertise, dialHost(a.host)) }

func (a *devAddresses) publicAddress(l net.Listener) string {
	return netx.JoinHostPort(a.publicHost(), l.Addr().(*net.TCPAddr).Port)
}

// exposeOnPublicAddresses starts the forwarders if they are needed, and returns the servers' public addresses.
func (a *devAddresses) exposeOnPublicAddresses(ctx context.Context, sys *devcluster.System, goroutines *group.Group) (list []devServer, err error) {
	var clientURLs, monitorURLs []string
	for _, n := range sys.Nodes() {
		clientURLs = append(clientURLs, n.URL())
		if urls := n.Ports().Monitoring; len(urls) > 0 {
			monitorURLs = append(monitorURLs, urls[0])
		}
	}
	// expose returns the public URL for urls[index].
	expose := func(urls []string, index, firstPort int) ([]string, error) {
		var targets []string
		for _, u := range slices.Concat(urls[index:], urls[:index]) {
			_, address, _ := strings.Cut(u, "://")
			targets = append(targets, address)
		}
		prefix := strings.TrimSuffix(urls[index], targets[0])
		if !a.usesForwarders() {
			_, port, err := net.SplitHostPort(targets[0])
			return []string{prefix + net.JoinHostPort(a.publicHost(), port)}, err
		}
		l, err := a.listen(nthPort(firstPort, index))
		if err != nil {
			return nil, err
		}
		goroutines.Go("forward", func() { a.forwarder.Serve(ctx, l, targets) })
		return []string{prefix + a.publicAddress(l)}, nil
	}
	for i, n := range sys.Nodes() {
		ports := n.Ports()
		ports.Nats, err = expose(clientURLs, i, a.port)
		if err == nil && monitorURLs != nil {
			ports.Monitoring, err = expose(monitorURLs, i, a.httpPort)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, devServer{n.Name, newReadyLine(n.Server(), ports.Nats[0], ports)})
	}
	return list, nil
}
