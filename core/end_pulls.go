package core

// This file takes a pullmsg.EndRequest through a service import. [JC-161]

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

// maxSearchedSlots limits the search of a responseTable for pulls, which holds its lock.
const maxSearchedSlots = 1 << 16

// importedPayload returns the payload of the request m for the exporting account. Only an EndRequest changes: the
// import has given the pulls new reply subjects, and the consumer knows only those. The search for them is expensive,
// so a client's message never causes it.
func (im *ServiceImport) importedPayload(m *Msg) []byte {
	payload := m.Payload()
	if m.From.IsClient() {
		return payload
	}
	r, ok := pullmsg.ParseEndRequest(payload)
	if !ok || !im.importer.isPullSubject(m.Subject) {
		return payload
	}
	r.Inboxes = im.From.responseTable().listCoveredReplies(im, r)
	return r.Encode()
}

// listCoveredReplies returns the reply subjects that the import has generated for the pulls in r. If there are too
// many, it returns the most recently used. The older ones are likely to belong to completed pulls.
func (t *responseTable) listCoveredReplies(im *ServiceImport, r pullmsg.EndRequest) (replies []string) {
	type match struct {
		reply   string
		expires time.Duration
	}
	var matches []match
	t.mu.Lock()
	for i := range min(len(t.slots), maxSearchedSlots) {
		e := &t.slots[(t.nextSlot-1-i)&(len(t.slots)-1)]
		if e.id == 0 || e.viaImport.importer != im.importer || !r.Covers(TrimGatewayPrefix(e.replySubject())) {
			continue
		}
		reply := e.id.Append(slices.Clone(t.prefix))
		if e.extras != nil && e.extras.measurement != nil {
			reply = t.account.broker.latency.markReply(reply)
		}
		matches = append(matches, match{string(reply), e.expires})
	}
	t.mu.Unlock()
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(b.expires, a.expires) })
	for _, m := range matches[:min(len(matches), pullmsg.MaxEndedInboxes)] {
		replies = append(replies, m.reply)
	}
	return replies
}
