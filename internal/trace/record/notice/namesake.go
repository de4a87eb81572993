package notice

// This file finds out whether a client that has left is connected again. [I-18]

import (
	"github.com/midge-nats/midge/internal/core"
)

// IsNamesakeConnected reports whether a client with the name and user of id is connected to this server. Clients
// without a name cannot be told apart, so it is false for them.
func IsNamesakeConnected(a *core.Account, id *core.ClientIdentity) bool {
	return findConnectedNamesake(a, id) != nil
}

func findConnectedNamesake(a *core.Account, id *core.ClientIdentity) *core.ClientIdentity {
	if id.Name == "" {
		return nil
	}
	for _, other := range indexClients(a)[id.Name] {
		if other.IsNamesake(id) && DepartureOf(other) == nil && !a.HasLeft(other) {
			return other
		}
	}
	return nil
}

// indexClients returns the account's clients by their names. The index lasts until the next admission, so that a list
// of many consumers visits the connections once.
func indexClients(a *core.Account) map[string][]*core.ClientIdentity {
	n := stateOf(a)
	n.mu.Lock()
	index, version := n.clientsByName, n.numAdmissions
	n.mu.Unlock()
	if index != nil {
		return index
	}
	index = make(map[string][]*core.ClientIdentity)
	for _, c := range a.Conns() {
		if c.Kind().IsClient() && c.Name() != "" {
			id := c.Identify()
			index[id.Name] = append(index[id.Name], id)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if version == n.numAdmissions {
		n.clientsByName = index
	}
	return index
}
