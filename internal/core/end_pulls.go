package core

// This file sends a pullmsg.EndRequest for the pulls that a change forbids, and takes such a request through a service
// import. [JC-161]

import (
	"cmp"
	"crypto/rand"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

// endedPull is an open pull that has to be taken back. Its consumer would otherwise go on sending messages to it.
type endedPull struct {
	account        *Account
	subject, reply string
}

// listDeniedPulls returns the open pulls that the client's permissions do not allow.
func (c *Conn) listDeniedPulls() (pulls []endedPull) {
	g, now := c.Grant(), mono.Now()
	c.eachPull(func(p *Pull) {
		if p.isOpenLocked(now) && !g.Permissions.MayPublish(p.subject) {
			pulls = append(pulls, endedPull{g.Account, string(p.subject), string(p.reply)})
		}
	})
	return pulls
}

// endPulls calls sendEndRequests, and waits for it up to the timeout. It uses another goroutine, because the caller may
// hold a lock that a receiver of the requests needs.
func (b *Broker) endPulls(pulls []endedPull, timeout time.Duration) {
	if len(pulls) == 0 {
		return
	}
	sent := make(chan struct{})
	b.Go("end pulls", func() {
		defer close(sent)
		b.sendEndRequests(pulls)
	})
	waitUntilClosed(sent, timeout)
}

// sendEndRequests asks the consumers to end the pulls. It does not wait for their responses.
func (b *Broker) sendEndRequests(pulls []endedPull) {
	p := b.NewPublisher(KindAccount)
	defer p.EndBatch()
	for _, pull := range pulls {
		request := pullmsg.EndRequest{Inboxes: []string{pull.reply}}
		reply := "_INBOX." + rand.Text()
		p.PublishWithIntent(intentPeer, pull.account, []byte(pull.subject), []byte(reply), nil, request.Encode())
	}
}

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
		matches = append(matches, match{t.generatedReply(e), e.expires})
	}
	t.mu.Unlock()
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(b.expires, a.expires) })
	for _, m := range matches[:min(len(matches), pullmsg.MaxEndedInboxes)] {
		replies = append(replies, m.reply)
	}
	return replies
}
