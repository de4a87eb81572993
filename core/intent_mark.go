package core

import "github.com/midge-nats/midge/internal/pubsub/subject"

// Hot path.

// A message from a leafnode passes the mappings and imports of the server that receives it, which
// may turn an ordinary subject into one of the API. So a message's intent travels with it, as the
// name of a queue group that nobody is in. A header would show in subscribers' messages. A peer
// can only lose rights by a mark, so marks need no trust. [P-31]

// intentMarks are the queue names, for the intents that are limited.
var intentMarks = [IntentServer + 1]string{
	IntentOutput: "$_O", IntentAPIResponse: "$_A", IntentFlowControl: "$_F", IntentSourcing: "$_S", intentRemoteEvent: "$_E",
}

// unmarked are the prefixes of most output, which nobody maps to an API: inboxes, the responses of
// imports, and deliveries to mirrors and sources. API responses are marked all the same, since
// their mark also limits who receives them.
var unmarked = [...]string{"_INBOX.", replyPrefix, "$JS.M.", "$JS.S."}

// SetRemoteIntents sets whether the other server of a link reads the marks of intents.
func (c *Conn) SetRemoteIntents(reads bool) { c.remoteIntents.Store(reads) }

// markIntent adds the mark of m's intent to the target's queue groups, if it needs one.
func (t *linkTarget) markIntent(m *Msg) {
	if m.intent == intentPeer || m.intent == IntentServer {
		return
	}
	for _, prefix := range unmarked {
		if subject.HasPrefix(m.Subject, prefix) && m.intent != IntentAPIResponse {
			return
		}
	}
	t.addQueue(intentMarks[m.intent])
}

// SetQueues sets the queue groups that another server has named for a message, and the intent and
// position that the names may mark. The message has its account and subject.
func (p *Publisher) SetQueues(m *Msg, names [][]byte) {
	m.Queues, m.QueuesOnly = names, true
	if len(names) > 0 {
		p.readMarks(m)
	}
}

func (p *Publisher) readMarks(m *Msg) {
	for _, name := range m.Queues {
		if isPositionMark(name) {
			p.readPosition(m, name)
		}
		for intent := IntentOutput; intent < IntentServer && name[0] == '$'; intent++ {
			if string(name) == intentMarks[intent] {
				m.intent = intent
			}
		}
	}
}
