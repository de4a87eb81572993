package devcluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/server"
)

const (
	loopback = "127.0.0.1"
	linkUser = "link" // the user of routes and gateways

	// syncInterval is the servers' sync_interval. It is positive so that acknowledgements do not wait for a disk sync.
	// In a sandbox, the periodic syncs are skipped as well.
	syncInterval = 2 * time.Minute

	// Lame duck mode is shorter than on an ordinary server, unless the options say otherwise.
	lameDuckGracePeriod = time.Second
	lameDuckDuration    = 2 * time.Second

	// reconnectErrorReports keeps a server that is down on purpose from filling the other servers' logs.
	reconnectErrorReports = 3600
)

// buildOptions returns the options for the next start of the node's server.
func (n *Node) buildOptions() (o *conf.Options, err error) {
	c := &n.system.config
	o = new(conf.Options)
	if c.ConfigFile != "" && !n.IsLeaf {
		o, _, err = conf.Load(c.ConfigFile)
		if err != nil {
			return nil, err
		}
	}
	return o, n.adaptOptions(o)
}

// adaptOptions turns the options of the configuration file into those of the node's server, at a start or a reload.
func (n *Node) adaptOptions(o *conf.Options) error {
	c := &n.system.config
	n.setPerServerOptions(o)
	switch {
	case n.IsLeaf:
		n.addLeafRemote(o)
		if n.configureLeaf != nil {
			n.configureLeaf(o)
		}
	default:
		if err := errors.Join(n.addRoutes(o), n.addGateways(o), copyResolverDir(o)); err != nil {
			return err
		}
		if c.AcceptLeaves {
			o.LeafNode.Port = cmp.Or(o.LeafNode.Port, server.RANDOM_PORT)
		}
		if c.Configure != nil {
			c.Configure(n.index, o)
		}
	}
	if o.Gateway.Name != "" && o.LeafNode.Port != 0 {
		declareSystemAccount(o)
	}
	return n.chooseAddresses(o)
}

// declareSystemAccount lists the default system account in o, if o has no other. A server with both gateways and
// leafnodes does not start without an explicit system account.
func declareSystemAccount(o *conf.Options) {
	const name = conf.DefaultSystemAccount
	isListed := slices.ContainsFunc(o.Accounts, func(a *conf.Account) bool { return a.Name == name })
	if cmp.Or(o.SystemAccount, name) == name && !isListed && len(o.TrustedOperators) == 0 {
		o.Accounts = append(o.Accounts, &conf.Account{Name: name})
	}
}

// setPerServerOptions replaces the options that servers in one process cannot share, and those that would leave files
// behind.
func (n *Node) setPerServerOptions(o *conf.Options) {
	o.ServerName, o.NoSigs = n.Name, true
	o.Host = loopback
	o.Port = server.RANDOM_PORT
	o.ClientAdvertise = ""
	o.HTTPHost = ""
	o.HTTPPort = 0
	o.HTTPSPort = 0
	o.ProfPort = 0
	o.PidFile = ""
	o.PortsFileDir = ""
	o.LogFile = ""
	o.Cluster = conf.ClusterOpts{}
	o.Routes = nil
	o.Gateway = conf.GatewayOpts{}
	o.JetStreamClusterSize = 0
	o.JetStream, o.StoreDir = true, filepath.Join(n.system.dir.path, n.Name)
	o.SyncAlways, o.SyncInterval = false, syncInterval
	o.ReconnectErrorReports = reconnectErrorReports
	if size := n.system.numClusterServers(); size > 1 && !n.IsLeaf {
		o.JetStreamClusterSize = size
	}
	for _, port := range []*int{&o.Websocket.Port, &o.MQTT.Port, &o.LeafNode.Port} {
		if *port > 0 {
			*port += n.index
		}
	}
}

// chooseAddresses replaces each port of -1 with a reserved port. A listener without a host uses the client listener's
// host.
func (n *Node) chooseAddresses(o *conf.Options) (err error) {
	for name, l := range map[string]struct {
		host *string
		port *int
	}{
		"client": {&o.Host, &o.Port}, "monitor": {&o.HTTPHost, &o.HTTPPort}, "leafnode": {&o.LeafNode.Host, &o.LeafNode.Port},
		"websocket": {&o.Websocket.Host, &o.Websocket.Port}, "mqtt": {&o.MQTT.Host, &o.MQTT.Port},
	} {
		if *l.port != 0 {
			*l.host = cmp.Or(*l.host, o.Host)
		}
		if *l.port == server.RANDOM_PORT {
			*l.port, err = n.ports.reserve(name)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (sys *System) linkURL(port int) *url.URL {
	return &url.URL{Scheme: "nats", User: url.UserPassword(linkUser, *sys.linkPassword), Host: netx.JoinHostPort(loopback, port)}
}

// addRoutes configures a single route to each other server of the node's cluster.
func (n *Node) addRoutes(o *conf.Options) error {
	sys := n.system
	if sys.config.Servers == 1 {
		return nil
	}
	for _, peer := range sys.filterNodes(func(peer *Node) bool { return peer.Cluster == n.Cluster }) {
		port, err := peer.ports.reserve("route")
		switch {
		case err != nil:
			return err
		case peer == n:
			o.Cluster = conf.ClusterOpts{Name: n.Cluster, Host: loopback, Port: port, Username: linkUser, Password: *sys.linkPassword, PoolSize: -1}
		case peer.index < n.index: // only one server of each pair dials, which avoids duplicate routes
			o.Routes = append(o.Routes, sys.linkURL(port))
		}
	}
	return nil
}

// addGateways configures a gateway to each other cluster.
func (n *Node) addGateways(o *conf.Options) error {
	sys, g := n.system, &o.Gateway
	if sys.config.Clusters == 1 {
		return nil
	}
	g.Name = n.Cluster
	g.Host = loopback
	g.Username = linkUser
	g.Password = *sys.linkPassword
	var remote *conf.RemoteGatewayOpts
	for _, peer := range sys.Nodes()[:sys.numClusterServers()] {
		port, err := peer.ports.reserve("gateway")
		switch {
		case err != nil:
			return err
		case peer == n:
			g.Port = port
		case peer.Cluster != n.Cluster:
			if remote == nil || remote.Name != peer.Cluster {
				remote = &conf.RemoteGatewayOpts{Name: peer.Cluster}
				g.Gateways = append(g.Gateways, remote)
			}
			remote.URLs = append(remote.URLs, sys.linkURL(port))
		}
	}
	return nil
}

// addLeafRemote configures a leafnode connection to the first cluster.
func (n *Node) addLeafRemote(o *conf.Options) {
	remote := new(conf.RemoteLeafOpts)
	for _, hub := range n.system.Nodes()[:n.system.config.Servers] {
		remote.URLs = append(remote.URLs, &url.URL{Scheme: "nats", Host: netx.JoinHostPort(loopback, hub.instance.Load().options.LeafNode.Port)})
	}
	o.JetStreamDomain, o.LeafNode.Remotes = n.Name, []*conf.RemoteLeafOpts{remote}
}

// copyResolverDir gives the server a copy of the directory of account JWTs, so that the user's directory stays
// unchanged.
func copyResolverDir(o *conf.Options) error {
	if o.Resolver == nil || o.Resolver.Dir == "" {
		return nil
	}
	original := o.Resolver.Dir
	o.Resolver.Dir = o.StoreDir + "-accounts"
	if _, err := os.Stat(o.Resolver.Dir); err == nil {
		return nil // copied at an earlier start
	}
	if err := os.CopyFS(o.Resolver.Dir, os.DirFS(original)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("copy the resolver's directory %s: %w", original, err)
	}
	return nil
}

// shortenLameDuck sets a short grace period if o configures no lame duck mode, and returns how long the mode may last.
// The short duration cannot be an option, because a server with a configuration file requires at least 30 seconds.
func shortenLameDuck(o *conf.Options) time.Duration {
	if o.LameDuckDuration != 0 || o.LameDuckGracePeriod != 0 {
		return cmp.Or(o.LameDuckDuration, conf.DefaultLameDuckDuration)
	}
	o.LameDuckGracePeriod = lameDuckGracePeriod
	return lameDuckDuration
}
