package monitor

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// JetStreamSource provides JetStream's monitoring data. It is nil on a server without JetStream.
type JetStreamSource interface {
	// Varz returns the JetStream section of /varz.
	Varz() api.Varz
	// Jsz returns the JetStream page, without the fields that all pages share.
	Jsz(o api.JszOptions) *api.Jsz
	// AccountJsz returns an account's entry in the JetStream page, or nil if the account has no JetStream.
	AccountJsz(account string, o api.JszOptions) *api.AccountDetail
	// HasAccount reports whether an account has JetStream.
	HasAccount(account string) bool
	// Health lists the problems of all streams. Non-empty arguments restrict it to one account, stream or consumer.
	Health(account, stream, consumer string) []api.HealthProblem
}

// Jsz describes the streams of the server. [M-6]
func (m *Monitor) Jsz(o api.JszOptions) *api.Jsz {
	p := &api.Jsz{Disabled: true}
	if st := m.Streams(); st != nil {
		p = st.Jsz(o)
	}
	p.ID, p.Now = m.Info().ServerID, time.Now().UTC()
	return p
}

// AccountJsz describes the streams of one account. [M-11]
func (m *Monitor) AccountJsz(account string, o api.JszOptions) (*api.AccountDetail, error) {
	if m.Broker.LookupAccount(account) == nil {
		return nil, fmt.Errorf("account %q not found", account)
	}
	if st := m.Streams(); st != nil {
		if d := st.AccountJsz(account, o); d != nil {
			return d, nil
		}
	}
	return nil, fmt.Errorf("account %q not jetstream enabled", account)
}

// errNotLeader is the error for a leader-only /jsz request to a server that is not the meta leader.
var errNotLeader = errors.New("filtered response: not leader")

func (m *Monitor) jszPage(q *queryParser) (any, int, error) {
	o := q.jszOptions()
	p := m.Jsz(o)
	if o.LeaderOnly && !p.Leads(m.Broker.TraceServerInfo().Name) {
		return nil, 0, errNotLeader
	}
	return p, 0, q.firstError(nil)
}

// jszOptions reads the parameters of /jsz.
func (q *queryParser) jszOptions() api.JszOptions {
	return api.JszOptions{
		Account: q.text("acc"), Accounts: q.bool("accounts"), Streams: q.bool("streams"), Consumers: q.bool("consumers"),
		DirectConsumers: q.bool("direct-consumers"), Config: q.bool("config"), Raft: q.bool("raft"),
		LeaderOnly: q.bool("leader-only"), StreamLeaderOnly: q.bool("stream-leader-only"), Offset: q.int("offset"), Limit: q.int("limit"),
	}
}
