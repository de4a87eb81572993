package summary

import (
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
)

// Ephemeral is the Consumer of a flow whose consumers have names that a library or the server has made up.
const Ephemeral = "*"

// Name returns a name from a report in a form that is safe to show.
func Name(name string) string {
	switch name {
	case "":
		return "(no name)"
	case flows.Other, flows.OtherAccounts, flows.OtherServers:
		return name
	}
	return wording.Name(name)
}

// Target returns the subject of a flow, or its stream and consumer, in a form that is safe to show.
func Target(k flows.Key) string {
	switch {
	case k.Role != flows.Consume:
		return wording.Text(k.Subject)
	case k.Consumer == Ephemeral:
		return Name(k.Stream) + " > (ephemeral)"
	}
	return Name(k.Stream) + " > " + Name(k.Consumer)
}
