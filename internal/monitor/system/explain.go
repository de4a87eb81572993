package system

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// Limits on EXPLAIN requests. Both kinds wait for streams, and a user's request also for other servers.
const (
	maxConcurrentExplains = 16
	maxConcurrentVisits   = 128 // the requests of other servers

	// probeTimeout bounds the wait for one stream, and allProbesTimeout that for all streams of this server. They are
	// shorter than the waits for other servers, so that a server whose stream is busy can still say so.
	probeTimeout     = time.Second
	allProbesTimeout = 1250 * time.Millisecond

	// responseOverheadBytes is the room that a response leaves for the "server" block.
	responseOverheadBytes = 512
)

var errTooManyExplains = errors.New("too many explanations are in progress; try again in a moment")

// explainRequest is the body of an EXPLAIN request: a user's Question, or another server's Arrival.
type explainRequest struct {
	explain.Request
	visitRequest
}

// visitRequest asks a server for its part in an explanation. A release that does not know it responds with an error.
type visitRequest struct {
	Arrival  *explain.Arrival `json:"arrival,omitempty"`
	MaxBytes int              `json:"max_bytes,omitempty"` // of the Visit in the response
}

// serveExplain handles an EXPLAIN request.
func (s *System) serveExplain(r *request) (any, error) {
	q, err := decodeOptions[explainRequest](r)
	if err != nil {
		return nil, err
	}
	most := s.maxExplanationBytes()
	if q.Arrival != nil {
		if q.MaxBytes > 0 {
			most = min(most, q.MaxBytes)
		}
		if !s.respondLater(r, &s.numVisits, maxConcurrentVisits, func() (any, error) { return s.visit(*q.Arrival, most), nil }) {
			return &explain.Visit{Error: errTooManyExplains.Error()}, nil
		}
		return nil, errNoResponse
	}
	started := s.respondLater(r, &s.numExplaining, maxConcurrentExplains, func() (any, error) {
		answer, err := s.explainWithin(q.Question, q.MaxWait)
		if err == nil {
			answer.Fit(most)
		}
		return answer, err
	})
	if !started {
		return nil, errTooManyExplains
	}
	return nil, errNoResponse
}

func (s *System) maxExplanationBytes() int {
	most := int(s.monitor.Options().MaxPayload)
	if most <= 0 {
		most = 1 << 20
	}
	return max(most-responseOverheadBytes, most/2)
}

// respondLater responds to r with the result of work, which runs on another goroutine. It returns false if running, the
// number of such goroutines, has reached its limit.
func (s *System) respondLater(r *request, running *atomic.Int32, limit int32, work func() (any, error)) bool {
	if running.Load() >= limit {
		return false
	}
	running.Add(1)
	s.broker.Go("explain", func() {
		var data any
		var err error
		if failed := s.broker.NewPublisher(core.KindSystem).RunWithRecovery("system request", r.subject, func() { data, err = work() }); failed != nil {
			err = failed
		}
		running.Add(-1)
		s.jobs.Push(func(p *core.Publisher) {
			s.sendResponse(p, r, false, func(*request) (any, error) { return data, err })
		})
	})
	return true
}

// Explain reports whether and to whom the message that q describes would be delivered, if it were published on this
// server. It waits for other servers and for streams.
func (s *System) Explain(q explain.Question) (*explain.Answer, error) {
	return s.explainWithin(q, 0)
}

// explainWithin is like Explain, but waits no longer than maxWait if that is positive.
func (s *System) explainWithin(q explain.Question, maxWait time.Duration) (*explain.Answer, error) {
	servers := &otherServers{system: s}
	defer servers.close()
	interest := &brokerInterest{system: s, preview: core.Preview{From: core.KindClient, Size: clampSize(q.Size)}}
	now := time.Now()
	if maxWait > 0 { // the streams are asked first, and must leave time for the servers
		interest.deadline, servers.deadline = now.Add(min(maxWait/2, allProbesTimeout)), now.Add(maxWait)
	}
	model := s.newModel(interest)
	model.FindMQTTSessions, model.Servers = s.server.FindMQTTSessions, servers
	answer, err := model.Ask(q)
	if err == nil {
		s.noteMissingSubscriber(model, answer, interest.reached, servers.denials)
	}
	if err == nil && len(interest.accounts) > 0 { // otherwise the message stops before any link
		answer.NoteHubs()
		if answer.Account != s.account.Name() {
			answer.NoteBindings(s.listBindings(answer.Subject), interest.accounts)
		}
		answer.NoteOutages(servers.listOutages(interest.accounts))
	}
	return answer, err
}

// visit explains what this server does with a message that arrives from another one.
func (s *System) visit(a explain.Arrival, maxBytes int) *explain.Visit {
	c := s.findArrivalLink(a)
	if c == nil {
		return &explain.Visit{Error: "it does not have the link at the moment"}
	}
	v := core.Preview{From: c.Kind(), Size: clampSize(a.Size), Origin: a.Origin, Queues: a.Queues, QueuesOnly: !a.Unsent}
	account := a.FromAccount
	if l, ok := c.Peer().(core.LeafnodeLink); ok {
		v.Leafnode = c
		v.Origin = l.PeerCluster()
		account = c.Account().Name()
	}
	interest := &brokerInterest{system: s, preview: v, isUnsent: a.Unsent}
	visit := s.newModel(interest).Arrive(a, newLinkEnd(c), account)
	if visit.Error == "" {
		visit.Outages = s.server.ListOutages(interest.accounts)
		visit.Denial = s.findDenial(interest.reached)
	}
	visit.Fit(maxBytes)
	return visit
}

// findArrivalLink returns a connection on which the message would arrive, or nil.
func (s *System) findArrivalLink(a explain.Arrival) (found *core.Conn) {
	s.broker.EachConn(func(c *core.Conn) bool {
		leadsToSender := c.Kind().IsLink() && c.Kind().TraceKind() == a.Kind && c.PeerServerID() == a.From
		if !leadsToSender || (!c.Kind().IsGateway() && c.LinkRules() == nil) {
			return true
		}
		if l, ok := c.Peer().(core.LeafnodeLink); ok {
			hasOtherAccount := a.Account != "" && a.Account != c.Account().Name()
			hasOtherPeerAccount := l.PeerAccount() != "" && l.PeerAccount() != a.FromAccount
			if hasOtherAccount || hasOtherPeerAccount {
				return true
			}
		}
		found = c
		return false
	})
	return found
}

// maxProbeBytes limits the message with which a stream is asked. No stream stores a larger one.
const maxProbeBytes = 64<<20 + 1

func clampSize(bytes int64) int { return int(min(max(bytes, 0), maxProbeBytes)) }

func (s *System) newModel(interest *brokerInterest) *explain.Model {
	var running []*conf.Account
	for acc := range s.broker.Accounts() {
		running = append(running, toConfAccount(acc))
	}
	model := explain.New(s.monitor.Options(), running, interest)
	if info := s.broker.TraceServerInfo(); info != nil {
		model.Server = info.Name
	}
	return model
}

// toConfAccount converts the trace view, limits, mappings, exports and imports of a running account to
// a conf.Account. It is needed for accounts and rules that are not in the configuration.
func toConfAccount(acc *core.Account) *conf.Account {
	a := &conf.Account{Name: acc.Name(), TraceView: acc.DefaultTraceView()}
	l := acc.Limits()
	a.Limits = &conf.AccountLimits{MaxConn: l.Connections, MaxLeafs: l.Leafnodes, MaxSubs: l.Subscriptions, MaxPayload: l.PayloadBytes}
	for _, m := range acc.Mappings().List() {
		c := &conf.Mapping{Source: m.Source}
		for _, d := range m.Dests {
			c.Destinations = append(c.Destinations, conf.MapDest{Subject: d.Subject, Weight: uint8(d.Percent), Cluster: d.Cluster})
		}
		a.Mappings = append(a.Mappings, c)
	}
	for _, e := range acc.Exports() {
		if e.IsService {
			a.Exports = append(a.Exports, &conf.Export{Service: e.Subject, Accounts: e.ApprovedAccounts})
		} else {
			a.Exports = append(a.Exports, &conf.Export{Stream: e.Subject, Accounts: e.ApprovedAccounts})
		}
	}
	for _, im := range acc.StreamImports() { // the broker finds their receivers, so the local subject is not needed
		a.Imports = append(a.Imports, &conf.Import{Stream: im.Subject, Account: im.From.Name()})
	}
	for _, im := range acc.ServiceImports() {
		a.Imports = append(a.Imports, &conf.Import{Service: im.Subject, Account: im.From.Name(), To: im.LocalTemplate()})
	}
	return a
}
