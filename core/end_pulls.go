package core

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// EndPullsRequest asks a consumer to end the pulls of a client that is about to become unreachable. It is sent to the consumer's
// pull subject, and so takes the way of those pulls. The response follows their last delivery. It is an empty message, or a
// status if the consumer had no such pull. [JC-161]
//
// Withdrawing the inbox would not do. The consumer does not notice that behind an import or a gateway reply subject, and a server
// between it and the client would drop the deliveries under way.
type EndPullsRequest struct {
	Inboxes   []string // patterns for the reply subjects of the pulls
	IsStaying bool     // the client keeps its connection
}

const (
	endPullsPrefix = "{end_pulls "
	// maxEndedInboxes limits EndPullsRequest.Inboxes.
	maxEndedInboxes = 16
	// maxSearchedSlots limits the search of a responseTable for pulls, which holds its lock.
	maxSearchedSlots = 1 << 16
)

// Encode returns the body of the request, such as "{end_pulls closing _INBOX.a". It begins like JSON and is none, so a consumer that
// takes it for a pull responds with an error.
func (r EndPullsRequest) Encode() []byte {
	state := "closing"
	if r.IsStaying {
		state = "staying"
	}
	return []byte(endPullsPrefix + strings.Join(append([]string{state}, r.Inboxes...), " "))
}

// ParseEndPullsRequest parses the body of a message to a pull subject, and reports whether it is an EndPullsRequest.
func ParseEndPullsRequest(body []byte) (EndPullsRequest, bool) {
	if !subject.HasPrefix(body, endPullsPrefix) {
		return EndPullsRequest{}, false
	}
	words := strings.SplitN(string(body[len(endPullsPrefix):]), " ", maxEndedInboxes+2)
	r := EndPullsRequest{Inboxes: words[1:], IsStaying: words[0] == "staying"}
	return r, len(r.Inboxes) <= maxEndedInboxes
}

// Covers reports whether the request is about the pulls with the given reply subject.
func (r EndPullsRequest) Covers(reply []byte) bool {
	reply = TrimGatewayPrefix(reply)
	return slices.ContainsFunc(r.Inboxes, func(inbox string) bool { return subject.Matches(reply, inbox) })
}

// importedPayload returns the payload that the request m has in the exporting account. An EndPullsRequest must name the reply
// subjects that the pulls have there. Only a server can cause the search for them.
func (im *ServiceImport) importedPayload(m *Msg) []byte {
	payload := m.Payload()
	if m.From.IsClient() || !subject.HasPrefix(payload, endPullsPrefix) || !bytes.Contains(m.Subject, []byte(pullmsg.Infix)) {
		return payload
	}
	r, ok := ParseEndPullsRequest(payload)
	if !ok {
		return payload
	}
	r.Inboxes = im.From.responseTable().listCoveredReplies(im, r)
	return r.Encode()
}

// listCoveredReplies returns the generated reply subjects of the pulls that have passed im and that r covers. The entries of
// completed pulls stay until they expire, so it prefers those that were used last.
func (t *responseTable) listCoveredReplies(im *ServiceImport, r EndPullsRequest) (replies []string) {
	type match struct {
		reply   string
		expires time.Duration
	}
	var matches []match
	t.mu.Lock()
	for i := range min(len(t.slots), maxSearchedSlots) {
		e := &t.slots[(t.nextSlot-1-i)&(len(t.slots)-1)]
		if e.id == 0 || e.viaImport.importer != im.importer || !r.Covers(e.replySubject()) {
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
	for _, m := range matches[:min(len(matches), maxEndedInboxes)] {
		replies = append(replies, m.reply)
	}
	return replies
}
