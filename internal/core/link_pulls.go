package core

// This file ends the pulls that have come over a leafnode connection when the right to send them ends. It is on the hot
// path of requests. [L-41] [JC-161]

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

const (
	// maxLinkPullSubjects is the number of pull subjects after which a LinkPulls forgets those that were not used since
	// it last did so.
	maxLinkPullSubjects = 512
	// maxLinkPullBytes limits a recorded subject or reply subject.
	maxLinkPullBytes = 1024
	// anyInbox stands for the reply subjects of a consumer's pulls if they are too many or too long. Other clients'
	// pulls then expire early too, which loses no message.
	anyInbox = ">"
)

// LinkPulls records where the other server of a link has sent pull requests. The zero value is empty. It is not safe
// for concurrent use.
type LinkPulls struct{ recent, older map[string]*linkPull } // by the subject as it was sent

type linkPull struct {
	subject string // after mappings
	inboxes []string
}

// IsPull reports whether m is a pull request.
func (m *Msg) IsPull() bool { return len(m.Reply) > 0 && m.Account.isPullSubject(m.Subject) }

// Record records the pull request m. sent is its subject before mappings.
func (l *LinkPulls) Record(m *Msg, sent []byte) {
	if max(len(sent), len(m.Subject)) > maxLinkPullBytes {
		return // no consumer has such a name
	}
	p := l.recent[string(sent)]
	if p == nil {
		p = l.older[string(sent)]
		delete(l.older, string(sent))
		if p == nil {
			p = new(linkPull)
		}
		if l.recent == nil || len(l.recent) >= maxLinkPullSubjects {
			l.older, l.recent = l.recent, make(map[string]*linkPull)
		}
		l.recent[string(sent)] = p
	}
	if p.subject != string(m.Subject) {
		p.subject = string(m.Subject)
	}
	reply := TrimGatewayPrefix(m.Reply)
	switch {
	case slices.ContainsFunc(p.inboxes, func(inbox string) bool { return inbox == anyInbox || inbox == string(reply) }):
	case len(p.inboxes) == pullmsg.MaxEndedInboxes || len(reply) > maxLinkPullBytes:
		p.inboxes = []string{anyInbox}
	default:
		p.inboxes = append(p.inboxes, string(reply))
	}
}

// End takes back the pulls in acc whose subjects isDenied reports, as they were sent and after mappings. It waits until
// the requests for that are published, but not for a response.
func (l *LinkPulls) End(acc *Account, isDenied func(sent, mapped string) bool) {
	var ended []endedPull
	for _, pulls := range []map[string]*linkPull{l.recent, l.older} {
		for sent, p := range pulls {
			if !isDenied(sent, p.subject) {
				continue
			}
			delete(pulls, sent)
			for _, inbox := range p.inboxes {
				ended = append(ended, endedPull{acc, p.subject, inbox})
			}
		}
	}
	acc.broker.endPulls(ended, maxChangeWait)
}
