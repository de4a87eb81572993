package core

// This file carries what is left of a pull to its client's next server. [JC-161]

import (
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

// PublishPullRest sends rest to its inbox, in a status with the given header. The envelope marks the status as a
// server's. Without the mark, any publisher could forge a rest and make the client pull.
func (p *Publisher) PublishPullRest(intent PublishIntent, acc *Account, header []byte, rest *pullmsg.Rest) {
	m := p.PushFrame()
	defer p.PopFrame()
	m.Account, m.Subject = acc, rest.Reply
	m.intent, m.hasPullRest = intent, true
	m.SetContent(rest.AddTo(header), nil)
	p.Publish(m)
}

// CheckPullRest is called for a message from another server. A leafnode may hand over only a pull that it could send
// itself.
func (p *Publisher) CheckPullRest(m *Msg) {
	if m.hasPullRest && p.kind.IsLeafnode() {
		m.hasPullRest = p.conn.mayPull(pullmsg.DecodeRest(m.Subject, m.Header()))
	}
}

func (c *Conn) mayPull(rest *pullmsg.Rest) bool {
	if rest == nil || IsReservedReply(rest.Reply) {
		return false
	}
	acc, subj := c.Account(), []byte(rest.Subject)
	return acc.isPullSubject(subj) && !acc.IsReservedSubject(subj) && c.Grant().Permissions.MayPublish(subj)
}

// admitPullRest returns the rest in m if the client's subscription s may continue it. Subscribers that only watch the
// inbox may not.
func (s *Subscription) admitPullRest(m *Msg) *pullmsg.Rest {
	rest := pullmsg.DecodeRest(m.Subject, m.Header())
	if !s.conn.mayPull(rest) || s.queue != "" || mono.Since(s.created) > maxInheritingAge {
		return nil
	}
	isUsualInbox := s.subject == string(rest.Reply) || s.subject == pullmsg.WildcardInbox(rest.Reply)
	if s.subject == rest.Inbox || (rest.Inbox == "" && isUsualInbox) {
		return rest
	}
	return nil
}
