package core

import (
	"cmp"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// markBase is the base in which inboxes and the ids of responses are written.
const markBase = 36

// traceMarks is the tracing state in a message's envelope. [D-4] [D-9] [D-21]
type traceMarks struct {
	domain   *traceMark // the state of a tracing domain, or nil
	watch    *traceMark // the state of a watch, or nil
	recordID uint64     // the message's entry in the sandbox's record, or 0

	// The state of each follower, if the message is a followed request or the response to one.
	request, response [followerCount]*responseMark
}

// traceMark is the state that a tracing domain or a watch passes to the next server.
type traceMark struct {
	view       trace.View
	fromClient bool   // the message entered the domain from a client, so its hop header is ignored [T-29]
	inbox      string // the entry server's reportInbox; empty if it wants no report
	id         uint64 // identifies the message's reportSet on the entry server
	hop        string // the hop id that the receiving server puts in its report
	parent     string // the sender's span, as in a trace.ParentHeader; may be empty
}

// isValid reports whether a received mark is safe to use in subjects and reports, and to pass on.
func (k *traceMark) isValid() bool {
	return k.inbox == "" || (subject.ValidLiteral(k.inbox) && trace.IsPosition(k.hop))
}

// markHeadroom is the space, in bytes, that addTraceMarks leaves in a control line for sizes, separators and the rest of
// the envelope.
const markHeadroom = 128

// addTraceMarks adds the marks that are set in more to the envelope of m for the target t, and reports whether there was
// space for them. A mark must not displace a queue group, or make the line too long to send.
func (p *Publisher) addTraceMarks(t *linkTarget, m *Msg, more traceMarks) bool {
	if old := t.marks; old != nil {
		more.domain, more.watch, more.recordID = cmp.Or(more.domain, old.domain), cmp.Or(more.watch, old.watch), cmp.Or(more.recordID, old.recordID)
		for who := range followerCount {
			more.request[who], more.response[who] = cmp.Or(more.request[who], old.request[who]), cmp.Or(more.response[who], old.response[who])
		}
	}
	size := markHeadroom + len(m.Origin) + len(m.Account.name) + len(p.importedSubject(t.renamingImport, m.Subject)) +
		max(len(m.Reply), len(t.reply)) + len(m.DeliverSubject)
	groups := len(t.queues)
	t.addNamesFor(&envelope{traceMarks: more})
	for _, name := range t.queues {
		size += len(name) + len(" ")
	}
	t.queues = t.queues[:groups]
	if size > t.conn.peerMaxControlLine() {
		return false
	}
	t.marks = &more
	return true
}
