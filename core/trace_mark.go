package core

import (
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// Tracing domains and watches pass their state to the next server in a mark: an extra queue group name in the control
// line, as for a PublishIntent. Unlike a header, a mark cannot be sent by a client, is never delivered or stored, and does not
// count against max_payload. [D-4] [D-9] [D-21]
//
//	$_TRACE:D:<view>:<c, if a client sent it>:<inbox>:<id>:<hop>:<parent span>
//	$_TRACE:W:full::<inbox>:<id>:<hop>:
const (
	traceMarkPrefix  = "$_TRACE:"
	domainMarkPrefix = traceMarkPrefix + "D:"
	watchMarkPrefix  = traceMarkPrefix + "W:"

	markFields = 6  // number of fields after the prefix; additional fields are ignored
	markBase   = 36 // numbers in a mark are written in this base
)

// traceMark is the tracing state that a server passes to the next server in a special queue group name.
type traceMark struct {
	view       trace.View
	fromClient bool   // the message entered the domain from a client, so its hop header is ignored [T-29]
	inbox      string // the entry server's reportInbox; empty if it wants no report
	id         uint64 // identifies the message's reportSet on the entry server
	hop        string // the hop id that the receiving server puts in its report
	parent     string // the sender's span, as in a trace.ParentHeader; may be empty
}

func (k *traceMark) encode(prefix string) string {
	client := ""
	if k.fromClient {
		client = "c"
	}
	return prefix + k.view.String() + ":" + client + ":" + k.inbox + ":" + strconv.FormatUint(k.id, markBase) + ":" + k.hop + ":" + k.parent
}

// findTraceMark decodes the mark with the given prefix among a message's queue group names.
func findTraceMark(names [][]byte, prefix string) (k traceMark, ok bool) {
	for _, name := range names {
		text, found := cutPrefix(name, prefix)
		if !found {
			continue
		}
		f := strings.SplitN(string(text), ":", markFields+1)
		if len(f) < markFields {
			break
		}
		view, known := trace.ParseView(f[0])
		id, err := strconv.ParseUint(f[3], markBase, 64)
		k = traceMark{view: view, fromClient: f[1] == "c", inbox: f[2], id: id, hop: f[4], parent: f[5]}
		return k, known && err == nil && (k.inbox == "" || subject.ValidLiteral(k.inbox) && trace.IsPosition(k.hop))
	}
	return k, false
}

// isTraceMark reports whether a queue group name would be decoded as a traceMark. A real queue group with such a name
// is never listed in a message to another server, because a subscriber could otherwise forge tracing state.
func isTraceMark[S subject.Bytes](name S) bool {
	return len(name) > len(traceMarkPrefix) && string(name[:len(traceMarkPrefix)]) == traceMarkPrefix
}

// markHeadroom is the space, in bytes, that addTraceMark leaves in a control line for sizes, separators and other marks.
const markHeadroom = 128

// addTraceMark adds a mark to the control line of m for the target t, and reports whether there was space for it. A mark
// must not displace a queue group, or make the line too long to send.
func (p *Publisher) addTraceMark(t *linkTarget, m *Msg, mark string) bool {
	size := markHeadroom + len(mark) + len(m.Origin) + len(m.Account.name) + len(p.importedSubject(t.renamingImport, m.Subject)) +
		max(len(m.Reply), len(t.reply)) + len(m.DeliverSubject)
	for _, name := range t.queues {
		size += len(name) + len(" ")
	}
	if size > t.conn.peerMaxControlLine() {
		return false
	}
	t.addQueue(mark)
	return true
}
