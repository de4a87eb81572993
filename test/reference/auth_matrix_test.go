package reference_test

import (
	"hash/crc32"
	"slices"
	"strings"
)

// The listeners that a setup is tried on.
const (
	onAll      = "client ws mqtt mqtt-ws leaf leaf-ws"
	onLeafs    = "leaf leaf-ws"
	onServers  = "route gateway"
	onMQTT     = "mqtt mqtt-ws"
	onUpgraded = "ws mqtt-ws leaf-ws"
)

// setup is a configuration: its top level, and what stands in the block of each listener.
type setup struct {
	name string
	on   string // names of listeners

	top, ws, mqtt, leaf, route, gateway string

	// logins returns what is presented to a listener. The default is usualLogins.
	logins func(setup, listener) []login
	// service is the auth callout service, if there is one.
	service *serviceOptions
}

// loginScenarios returns the scenarios whose outcomes on nats-server are recorded.
func loginScenarios() (scenarios []scenario) {
	groups := map[string][]setup{
		"login":   slices.Concat(userSetups(), listenerSetups(), leafSetups(), proxySetups(), operatorSetups()),
		"tls":     slices.Concat(tlsSetups(), tlsStartSetups(), nameSetups(), typedNameSetups()),
		"servers": serverSetups(),
		"callout": slices.Concat(calloutSetups(), calloutTLSSetups(), operatorCalloutSetups()),
	}
	for group, setups := range groups {
		for _, s := range setups {
			scenarios = append(scenarios, scenario{name: group + "/" + s.name, play: s.play})
		}
	}
	return scenarios
}

func (s setup) play(r *run) {
	n := r.start("s", s.config())
	s.tryLogins(n, n)
}

// tryLogins presents each login to each listener of n. The callout service connects to serviceHost.
func (s setup) tryLogins(n, serviceHost *node) {
	var service *calloutService
	if s.service != nil {
		service = serviceHost.startService(*s.service, s.hasTLS(listeners[0]))
	}
	if service != nil && n != serviceHost {
		service.awaitInterestAt(n)
	}
	logins := s.logins
	if logins == nil {
		logins = usualLogins
	}
	for i, l := range s.listenersOf(n) {
		for _, in := range logins(s, l) {
			switch {
			case !n.program.selection.includes(s, l, i == 0, in):
			case service == nil:
				n.note(l.name, in.name, n.attempt(l, in))
			default:
				service.noteAttempt(n, l, in)
			}
		}
	}
}

// selection is a part of the logins.
type selection int

const (
	allLogins selection = iota
	inProcessLogins
	// sampledLogins has each login of a setup on the first listener, and a fixed fifth of them on the others.
	sampledLogins
)

func (sel selection) includes(s setup, l listener, isFirst bool, in login) bool {
	switch sel {
	case inProcessLogins:
		return l.isInProcess
	case sampledLogins:
		return isFirst || crc32.ChecksumIEEE([]byte(s.name+l.name+in.name))%5 == 0
	}
	return true
}

// listenersOf returns the listeners to try on a server.
func (s setup) listenersOf(n *node) []listener {
	return slices.DeleteFunc(slices.Clone(listeners), func(l listener) bool {
		if l.standsFor == "" {
			return !s.isOn(l.name)
		}
		return !s.isOn(l.standsFor) || !n.isMidge || (l.isInProcess && n.embedded == nil)
	})
}

func (s setup) isOn(name string) bool { return slices.Contains(strings.Fields(s.on), name) }

// block returns the part of the configuration that has the listener's port.
func (s setup) block(l listener) string {
	return map[string]string{"": s.top, "ws": s.ws, "mqtt": s.mqtt, "leaf": s.leaf, "route": s.route, "gateway": s.gateway}[l.port]
}

func (s setup) hasTLS(l listener) bool { return strings.Contains(s.block(l), "tls {") }

func (s setup) config() string {
	config := s.top + "\n"
	if s.isOn("route") {
		config += "cluster { name: C, listen: <route>\n" + s.route + "\n}\n"
	}
	if s.isOn("gateway") {
		config += "gateway { name: C, listen: <gateway>\n" + s.gateway + "\n}\n"
	}
	if strings.Contains(s.on, "mqtt") {
		config += jetStream + "mqtt { listen: <mqtt>\n" + s.mqtt + "\n}\n"
	}
	if strings.Contains(s.on, "leaf") {
		config += "leafnodes { listen: <leaf>\n" + s.leaf + "\n}\n"
	}
	if !strings.Contains(s.ws, "tls {") {
		s.ws += "\nno_tls: true"
	}
	return config + "websocket { listen: <ws>\n" + s.ws + "\n}\n"
}
