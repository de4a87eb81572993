package core

// This file is on the hot path of message handling.

import "github.com/midge-nats/midge/internal/pubsub/reserved"

// Permissions are checked when a client or leafnode publishes. No permissions apply to the server's own messages,
// although users choose many of their subjects: reply subjects, deliver subjects, and republish and trace
// destinations. So each such message has a PublishIntent, which says that a server made it, and for whom. The intent is
// checked against the subject when the message is published, after each import, and on each server that the message
// reaches; see envelope.go. [P-31] [P-32]

// PublishIntent is the purpose for which a message is published. It determines which reserved subjects the message may
// be published to.
type PublishIntent uint8

// The intents. Their numbers are sent to other servers, so a new one takes the next free number.
const (
	// intentPeer is for the messages of clients, on this server or on another.
	intentPeer PublishIntent = iota
	// IntentUserSubject is for messages that this server publishes to a subject that a user may have chosen, such as a
	// reply subject or a trace destination.
	IntentUserSubject
	// IntentAPIResponse is for the JetStream API's responses to accounts other than the system account. A user chose
	// their subject, as with IntentUserSubject. They are published in the system account, and are sent only to
	// leafnodes that forward API requests to this server; see SetCarriesJetStreamAPI.
	IntentAPIResponse
	// IntentFlowControl is for the response to a flow control request.
	IntentFlowControl
	// IntentSourcing is for the requests by which a mirror or source manages its consumer.
	IntentSourcing
	// intentRemoteEvent is for server events, such as STATSZ, from a leafnode that this server cannot send JetStream
	// API requests to.
	intentRemoteEvent
	// IntentServer is for requests and events whose subject the server itself has chosen. It allows every subject, so
	// it is never accepted from another server.
	IntentServer
	// IntentState is for the messages by which a server keeps state for an account's clients: writes, announcements,
	// API requests and acknowledgements. Only servers receive them, whatever their subject.
	IntentState
	// intentStateResponse is like IntentUserSubject, for the responses and deliveries that such a server waits for.
	intentStateResponse
	// IntentConfigured is like IntentUserSubject, for a subject that no requester has chosen, such as a stream's
	// republish destination or a push consumer's deliver subject.
	IntentConfigured

	intentCount
)

// allowedClassesByIntent holds, for each PublishIntent, a bit set of the classes of subjects that it may reach.
var allowedClassesByIntent = [intentCount]uint16{
	IntentUserSubject: 1<<reserved.Ordinary | 1<<reserved.ServerResponse,
	IntentAPIResponse: 1 << reserved.Ordinary,
	IntentFlowControl: 1<<reserved.Ordinary | 1<<reserved.FlowControl | 1<<reserved.StateFlowControl,
	IntentSourcing:    1<<reserved.Ordinary | 1<<reserved.Sourcing,
	intentRemoteEvent: 1<<reserved.Ordinary | 1<<reserved.ServerEvent,
	IntentServer:      0xffff,
	IntentState: 1<<reserved.Ordinary | 1<<reserved.Request | 1<<reserved.Sourcing | 1<<reserved.State |
		1<<reserved.StateFlowControl | 1<<reserved.Announcement,
	IntentConfigured:    1<<reserved.Ordinary | 1<<reserved.Publication | 1<<reserved.ServerResponse,
	intentStateResponse: 1<<reserved.Ordinary | 1<<reserved.StateResponse,
}

// IntentOfStream returns the intent of the named stream's responses, which include the deliveries of pull consumers.
func IntentOfStream(name string) PublishIntent {
	if reserved.IsStream(name) {
		return intentStateResponse
	}
	return IntentUserSubject
}

// ForConfiguredSubject takes the result of IntentOfStream, and returns the intent of the stream's republished messages
// and of the deliveries of its push consumers.
func (i PublishIntent) ForConfiguredSubject() PublishIntent {
	if i == IntentUserSubject {
		return IntentConfigured
	}
	return i
}

// isAboutState reports whether the message belongs to the traffic by which a server keeps state for an account's
// clients.
func (i PublishIntent) isAboutState() bool { return i == IntentState || i == intentStateResponse }

// isServerOutput reports whether a server publishes the message to a subject that somebody else has chosen.
func (i PublishIntent) isServerOutput() bool {
	return i == IntentUserSubject || i == IntentConfigured || i == IntentAPIResponse || i == intentStateResponse
}

// MarkExternalServerEvent marks a server event, such as STATSZ, that came from a leafnode outside this JetStream
// system. The mark keeps receivers from counting the sender as one of their JetStream servers. It travels to other
// servers with the message. Other kinds of message are not marked.
func (m *Msg) MarkExternalServerEvent() {
	if m.intent == intentPeer && m.Account.classifySubject(m.Subject) == reserved.ServerEvent {
		m.intent = intentRemoteEvent
	}
}

// IsExternalServerEvent reports whether m is a server event, such as STATSZ, from a leafnode that JetStream API
// requests cannot be sent to. That leafnode may be connected to this server, or to a server that forwarded m.
func (m *Msg) IsExternalServerEvent() bool { return m.intent == intentRemoteEvent }
