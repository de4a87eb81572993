package core

import "github.com/midge-nats/midge/internal/pubsub/subject"

// This file is on the hot path of message handling.

// A server applies its mappings and imports to the messages that it receives from a leafnode, and they may turn an
// ordinary subject into an API subject. The receiving server therefore needs the message's PublishIntent. The intent is sent
// as a mark: the name of a queue group that has no members. (A header would be visible to subscribers.) A mark can
// only restrict where a message goes, so it is safe to accept one from any peer. [P-31]

// intentQueueNames maps an intent to the special queue group name that encodes it in messages to other servers. intentPeer
// and IntentServer are not encoded.
var intentQueueNames = [IntentServer + 1]string{
	IntentUserSubject: "$_O", IntentAPIResponse: "$_A", IntentFlowControl: "$_F", IntentSourcing: "$_S", intentRemoteEvent: "$_E",
}

// prefixesWithoutIntent lists the subject prefixes of messages that are sent to other servers without their intent: inboxes,
// responses to service imports, and deliveries to mirrors and sources. Most of the server's own messages use these
// prefixes. The intent is not needed, because nobody maps these subjects to an API subject. API responses are the
// exception: their intent also limits who receives them, so it is always sent.
var prefixesWithoutIntent = [...]string{"_INBOX.", replyPrefix, "$JS.M.", "$JS.S."}

// SetPeerSupportsIntents sets whether the remote server can decode a PublishIntent, which says why a server has published a
// message.
func (c *Conn) SetPeerSupportsIntents(on bool) { c.peerSupportsIntents.Store(on) }

// addIntentAsQueueName passes m's PublishIntent (why this server published it) to the other server if that server needs it. The intent
// is encoded as an extra queue group name in the control line.
func (t *linkTarget) addIntentAsQueueName(m *Msg) {
	if m.intent == intentPeer || m.intent == IntentServer {
		return
	}
	for _, prefix := range prefixesWithoutIntent {
		if subject.HasPrefix(m.Subject, prefix) && m.intent != IntentAPIResponse {
			return
		}
	}
	t.addQueue(intentQueueNames[m.intent])
}

// DecodeQueueNames sets the queue group names that another server sent with m. Some special names encode metadata instead of a
// group; DecodeQueueNames decodes them into m's intent and stream position. m.Account and m.Subject must already be set. The
// result reports whether a name is about tracing, in which case Conn.RecordIfWatchedUpstream must see the message.
func (p *Publisher) DecodeQueueNames(m *Msg, names [][]byte) (hasTraceMark bool) {
	m.Queues, m.QueuesOnly = names, true
	return len(names) > 0 && p.decodeMetadataInQueueNames(m)
}

func (p *Publisher) decodeMetadataInQueueNames(m *Msg) (hasTraceMark bool) {
	for _, name := range m.Queues {
		if name[0] != '$' {
			continue
		}
		hasTraceMark = hasTraceMark || isTraceMark(name)
		if isEncodedPosition(name) {
			p.decodePosition(m, name)
		}
		for intent := IntentUserSubject; intent < IntentServer; intent++ {
			if string(name) == intentQueueNames[intent] {
				m.intent = intent
			}
		}
	}
	return hasTraceMark
}
