// Package disclosure decides what the tools for investigation show to whom. They gather the facts, and ask it. [I-3]
//
//	What                                            Who sees it
//	counts, states, causes and times                whoever may send the request
//	content: subjects, filters, ids, quoted text    whoever may read the messages
//	the account's clients, servers and rules        its own users, unless a tracing domain hides them
//	the sender of a message                         whoever sees both content and clients
//	other users' names in the records of drops      whoever may also ask for the account's connections
//	payloads, and the clients of other accounts     no user of the account
//
// The operator, who has the system account or the monitoring port, sees all but payloads and redacted headers. Only the
// operator starts watches.
//
// Asker applies these rules on a stream's leader, for midge explain and midge find. The leader does not know a client's
// permissions, so the client proves them with a permit. Viewer applies the rules to the records of drops, on the
// servers that do know the permissions: those of the client, and those at the ends of each link.
package disclosure

// Asker is somebody who asks a stream's leader. The zero value sees the least.
type Asker struct {
	// MayRead is set if the asker may read the messages.
	MayRead bool
	// IsOwnUser is set unless the asker is in another account, which imports the API.
	IsOwnUser bool
	// SeesTopology is set unless a tracing domain hides servers and clients from the asker.
	SeesTopology bool
}

// Operator returns the asker who has the system account or the monitoring port.
func Operator() Asker { return Asker{MayRead: true, IsOwnUser: true, SeesTopology: true} }

// SeesContent reports whether the asker may learn subjects, ids and other headers. A filter counts as a subject,
// because it often is one, such as the key that a watcher follows.
func (a Asker) SeesContent() bool { return a.MayRead }

// SeesClients reports whether the asker may learn the account's clients, their servers, and the rules that apply to
// them.
func (a Asker) SeesClients() bool { return a.IsOwnUser && a.SeesTopology }

// SeesSenders reports whether the asker may learn who has published a message.
func (a Asker) SeesSenders() bool { return a.SeesContent() && a.SeesClients() }
