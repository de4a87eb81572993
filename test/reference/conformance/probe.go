package conformance

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// A probe synchronizes two servers: one subscribes to a new subject, and the other publishes to it. Links keep their
// order, so when the message arrives, all earlier interest and messages of that account have arrived too.
//
// When a scenario is recorded, the runner tests which pairs of servers a probe can travel between, for each set of
// credentials. It saves the pairs in want.json as "LOGIN FROM>TO".

const (
	// probeToken is a token in the subject of every probe message. It identifies probes that reach a scenario's
	// subscriptions through a wildcard or an import.
	probeToken = "_probe_"

	// learnReachTimeout is how long a recording waits for a probe between a pair of servers.
	learnReachTimeout = 2500 * time.Millisecond
)

// loginName names the credentials of a connection.
func (spec connSpec) loginName() string {
	switch {
	case spec.JWT != "":
		return "jwt:" + spec.ID
	case spec.User != "":
		return "user:" + spec.User
	case spec.Token != "":
		return "token"
	}
	return "-"
}

// probePath is a pair of servers on which a probe is in flight.
type probePath struct {
	pair, subject string
	from, to      *client
	arrived       atomic.Bool
}

// probeInterest sends a message between each pair of servers that the recording lists, and waits until all have
// arrived.
func (r *scenarioRun) probeInterest() {
	if _, stuck := r.probePairs(r.reachablePairs, waitTimeout); len(stuck) > 0 {
		r.fatalf("no message passes for %q", stuck)
	}
}

// findReachablePairs finds out, for each set of credentials, between which servers a message can travel.
func (r *scenarioRun) findReachablePairs() {
	var pairs []string
	for _, login := range sortedKeys(r.logins) {
		for _, from := range sortedKeys(r.servers) {
			for _, to := range sortedKeys(r.servers) {
				if from != to {
					pairs = append(pairs, login+" "+from+">"+to)
				}
			}
		}
	}
	r.reachablePairs, _ = r.probePairs(pairs, learnReachTimeout)
}

// probePairs sends a message between pairs of servers. It returns the pairs where it arrived, and those where it timed
// out. It omits a pair if one of its servers refuses the client.
func (r *scenarioRun) probePairs(pairs []string, limit time.Duration) (passed, stuck []string) {
	clients := make(map[string]*client) // by login and server; nil if refused
	var paths []*probePath
	for _, pair := range pairs {
		login, servers, _ := strings.Cut(pair, " ")
		from, to, _ := strings.Cut(servers, ">")
		p := &probePath{pair: pair, from: r.probeClient(clients, login, from), to: r.probeClient(clients, login, to)}
		if p.from != nil && p.to != nil {
			r.serial++
			p.subject = fmt.Sprintf("%s.%d.%s", probeToken, r.serial, to)
			p.to.subscribe(p.subject, "", 0, func(*message) { p.arrived.Store(true) })
			paths = append(paths, p)
		}
	}
	poll(limit, func() bool {
		passed, stuck = nil, nil
		for _, p := range paths {
			switch {
			case p.arrived.Load():
				passed = append(passed, p.pair)
			case !isClosed(p.from.ended) && !isClosed(p.to.ended):
				stuck = append(stuck, p.pair)
				p.from.send(publishOp(p.subject, "", "", ""))
			}
		}
		return len(stuck) == 0
	})
	for _, c := range clients {
		if c != nil {
			r.check(c.close())
		}
	}
	slices.Sort(passed)
	return passed, stuck
}

// probeClient returns a connection to a server with the given credentials, or nil if the server refuses it.
func (r *scenarioRun) probeClient(clients map[string]*client, login, server string) *client {
	key := login + " " + server
	spec, known := r.logins[login]
	if _, tried := clients[key]; !tried && known && r.server(server).running() {
		spec.ID = "probe"
		spec.Server = server
		spec.Name = new(string)
		spec.NoEcho = false
		c, err := r.dial(spec, func(event) {})
		if err != nil {
			c = nil
		}
		clients[key] = c
	}
	return clients[key]
}
