package replica

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// healFromOthers sets the store up to fetch messages that are damaged on disk from other copies.
func (m *Member) healFromOthers() {
	fetcher := &catchup.Fetcher{Group: m.opt.Group, Servers: m.otherServers, Ask: m.opt.Ask}
	m.Stream.Messages.(*file.Store).HealFrom(func(seq uint64, into *store.Record) error {
		err := fetcher.Fetch(seq, into)
		if err == nil {
			m.fetched.Add(1)
		}
		return err
	})
}

// otherServers returns the other servers that have a complete copy.
func (m *Member) otherServers() (list []string, err error) {
	err = m.runOnGroups(func() error {
		if m.group == nil {
			return store.ErrAway
		}
		for _, c := range m.group.Copies() {
			if !c.Learns() {
				list = append(list, c.Server)
			}
		}
		return nil
	})
	return list, err
}

// reportFetched logs that messages are damaged on this server's disk.
func (m *Member) reportFetched() {
	if n := m.fetched.Swap(0); n > 0 {
		s := m.Stream
		s.Env.Log.Warnf("JetStream stream '%s > %s': messages are damaged on this server's disk: %d were read from other copies, which replace them",
			s.Env.Account.Name(), s.Name, n)
	}
}

// CallMessage names the call that AskPeers makes.
const CallMessage = "message"

// AskPeers returns an Options.Ask for the servers that are present.
func AskPeers(p *rpc.Endpoint, isPresent func(server string) bool) func(string, *catchup.Question, *catchup.Answer) error {
	return func(server string, q *catchup.Question, a *catchup.Answer) error {
		return p.Ask(server, CallMessage, q, a, func() bool { return !isPresent(server) })
	}
}

// AnswerPeer answers a CallMessage.
func (r *Registry) AnswerPeer(c *rpc.Request) (any, *api.Error) {
	var q catchup.Question
	if err := c.Read(&q); err != nil {
		return nil, err
	}
	return r.Answer(&q), nil
}

// Answer answers another server's question: with a message that is damaged there, with the
// result of a comparison, or about a change of leader.
func (r *Registry) Answer(q *catchup.Question) *catchup.Answer {
	m := r.OfGroup(q.Group)
	if m != nil && (q.Compared > 0 || q.Wrong) {
		return m.answerComparison(q)
	}
	if m != nil && q.Relay != nil {
		return &catchup.Answer{Accepted: m.answerRelay(q.Relay)}
	}
	if m != nil && q.Pulls != nil {
		return &catchup.Answer{Replies: m.pulls.answer(q.Pulls)}
	}
	if m != nil {
		return catchup.AnswerQuestion(m.Stream.Messages.(*file.Store), q)
	}
	return &catchup.Answer{}
}
