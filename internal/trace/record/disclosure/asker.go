// Package disclosure decides what tracing and the tools for investigation show to whom. They gather the facts, and ask
// it. A server that cannot tell whether the asker may know a fact does not tell it. [I-3]
//
//	What                                            Who sees it
//	counts, states, causes and times                whoever may send the request
//	content: subjects, filters, ids, quoted text    whoever may read the messages
//	the account's clients, servers and rules        its own users, unless a tracing domain hides them
//	the sender of a message                         whoever sees both content and clients
//	other users' names and denied publishes         whoever may also ask for the account's connections
//	what consumers do with a traced message         its publisher, if STREAM.FIND would tell it
//	payloads, and the clients of other accounts     no user of the account
//
// The operator, who has the system account, sees all but payloads and the values of headers; see Redaction. Only the
// operator starts watches.
//
// Asker applies these rules on a stream's leader, for midge explain and midge find, and Trace does so for lifecycle
// events. The leader does not know a client's permissions. A Sender brings some of them along, and the client proves
// with a permit that it may read. Viewer applies the rules to the records of drops, on the servers that do know the
// permissions: those of the client, and those at the ends of each link.
package disclosure

import (
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Asker is somebody who asks a stream's leader. The zero value sees the least.
type Asker struct {
	// MayRead is set if the asker may read the messages.
	MayRead bool
	// IsOwnUser is set unless the asker is in another account, which imports the API.
	IsOwnUser bool
	// SeesTopology is set unless a tracing domain hides servers and clients from the asker.
	SeesTopology bool
	// MayListUsers is what Sender.SeesUsers reports. User is the asker's own user, if that is known.
	MayListUsers bool
	User         string
}

// Operator returns the asker who has the system account or the monitoring port.
func Operator() Asker {
	return Asker{MayRead: true, IsOwnUser: true, SeesTopology: true, MayListUsers: true}
}

// SeesContent reports whether the asker may learn subjects, ids and other headers. A filter counts as a subject,
// because it often is one, such as the key that a watcher follows.
func (a Asker) SeesContent() bool { return a.MayRead }

// SeesClients reports whether the asker may learn the account's clients, their servers, and the rules that apply to
// them.
func (a Asker) SeesClients() bool { return a.IsOwnUser && a.SeesTopology }

// SeesSenders reports whether the asker may learn who has published a message.
func (a Asker) SeesSenders() bool { return a.SeesContent() && a.SeesClients() }

// ShowUser returns the name of a client's user if the asker, who sees that client, may learn it, and otherwise "".
func (a Asker) ShowUser(name string) string {
	if a.MayListUsers || name == a.User {
		return name
	}
	return ""
}

// ShowParty returns p, which may be nil, without a user that the asker may not learn. It does not modify p.
func (a Asker) ShowParty(p *drops.Party) *drops.Party {
	if p == nil || a.ShowUser(p.User) == p.User {
		return p
	}
	shown := *p
	shown.User = ""
	return &shown
}

// connectionsRequest is the request that tells a user the connections of its account, with their users.
const connectionsRequest = "$SYS.REQ.ACCOUNT.PING.CONNZ"

// mayListUsers reports whether the permissions p, which may be nil, let somebody learn the names of other users. A
// subscriber does not learn them, and a user without a password logs in by its name alone.
func mayListUsers(p *access.Permissions) bool { return p.MayPublish([]byte(connectionsRequest)) }
