package findings

// This file has what links a symptom to its cause.

import (
	"slices"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// thing is the key of a group, or one of the wider things below.
type thing flows.Key

// The roles of the things that are no groups.
const (
	roleClient    = "client"    // all that a client does
	roleIntake    = "intake"    // the storing of messages in a stream
	roleReaders   = "readers"   // all consumers of a stream
	roleAcks      = "acks"      // the acknowledgements for a stream
	roleTime      = "time"      // how long the requests of a group take, and not whether they fail
	roleReach     = "reach"     // whatever a missing server may disturb
	roleAftermath = "aftermath" // the traffic that a missing server has disturbed, as opposed to a present state
	roleQuorum    = "quorum"    // the streams whose servers are missing
)

func clientThing(account, name string) thing {
	return thing{Account: account, Role: roleClient, Client: name}
}

func streamThing(account string, role flows.Role, stream string) thing {
	return thing{Account: account, Role: role, Stream: stream}
}

func consumerThing(account, stream, consumer string) thing {
	return thing{Account: account, Role: flows.Consume, Stream: stream, Consumer: string(flows.AppendConsumer(nil, []byte(consumer), false))}
}

// serverThings returns what a missing server of the system, or a missing leafnode of the account, explains.
func serverThings(account string, role flows.Role) []thing {
	return []thing{{Role: role}, {Account: account, Role: role}}
}

// asTimes replaces each group of senders in a list by its time.
func asTimes(list []thing) []thing {
	for i := range list {
		if list[i].Role == flows.Send {
			list[i].Role = roleTime
		}
	}
	return list
}

// isLoose reports whether x is so wide that a symptom also has to have begun with its cause.
func (x thing) isLoose() bool {
	return x.Role == roleClient || x.Role == roleReach || x.Role == roleAftermath
}

// clients returns the clients of g that have a name.
func (g *group) clients() (list []thing) {
	for _, f := range g.flows {
		if isNamed(f.Client) {
			list = append(list, clientThing(f.Account, f.Client))
		}
	}
	return list
}

func isNamed(client string) bool {
	return !slices.Contains([]string{"", flows.Other, flows.OtherAccounts, flows.OtherServers}, client)
}

// listGroups returns the groups of a role whose subject overlaps a pattern. A logger's pattern links nothing.
func (a *account) listGroups(role flows.Role, pattern string) (list []*group) {
	if !isPattern(pattern) {
		return nil
	}
	for _, g := range a.groups {
		if g.key.Role == role && isPattern(g.key.Subject) && subject.Overlaps(g.key.Subject, pattern) {
			list = append(list, g)
		}
	}
	return list
}

func isPattern(s string) bool { return s != flows.Other && flows.HasWord(s) }

// thingsOf returns some groups and their clients, whose other work may depend on them.
func thingsOf(groups ...*group) (list []thing) {
	for _, g := range groups {
		list = append(append(list, thing(g.key)), g.clients()...)
	}
	return list
}

// listPublishers returns the groups that send into a stream.
func (a *account) listPublishers(stream string) (list []*group) {
	for _, pattern := range a.streams[stream] {
		list = append(list, a.listGroups(flows.Send, pattern)...)
	}
	return list
}

// listWorkers returns the groups that consume from a stream.
func (a *account) listWorkers(stream string) (list []*group) {
	for _, g := range a.groups {
		if g.key.Role == flows.Consume && g.key.Stream == stream {
			list = append(list, g)
		}
	}
	return list
}

// listDownstream returns the clients that have nothing to do if nothing is sent on a pattern.
func (a *account) listDownstream(pattern string) (list []thing) {
	groups := a.listGroups(flows.Receive, pattern)
	for stream, patterns := range a.streams {
		if slices.ContainsFunc(patterns, func(p string) bool { return isPattern(pattern) && subject.Overlaps(p, pattern) }) {
			groups = append(groups, a.listWorkers(stream)...)
		}
	}
	return clientsOf(groups)
}

func clientsOf(groups []*group) (list []thing) {
	for _, g := range groups {
		list = append(list, g.clients()...)
	}
	return list
}

// listWorkOf returns what fails if a client is away or hindered: its own groups of some roles, and the senders that
// rely on it.
func (a *account) listWorkOf(client string, roles ...flows.Role) (list []thing) {
	if !isNamed(client) {
		return nil
	}
	list = append(list, clientThing(a.name, client))
	for _, g := range a.byClient[client] {
		if !slices.Contains(roles, g.key.Role) {
			continue
		}
		list = append(list, thing(g.key))
		if g.key.Role == flows.Receive {
			list = append(list, thingsOf(a.listGroups(flows.Send, g.key.Subject)...)...)
		}
	}
	return list
}
