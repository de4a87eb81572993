package history

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// The limits of a search. [I-3]
const (
	// searchTime is how long a client's server waits for the others. Each passes on three quarters of its time.
	searchTime = 2 * time.Second
	// minSearchTime is the least time with which a query is passed on. It is reached after ten links.
	minSearchTime = 100 * time.Millisecond

	maxQueryBytes  = 64 << 10
	maxAnswerBytes = 512 << 10

	maxSearches        = 256
	maxAccountSearches = 32
	// rememberedQueries is the least number of queries that a server recognizes if they arrive again.
	rememberedQueries = 4096
)

// Server is what a Finder needs to know of its server.
type Server struct {
	Broker *core.Broker
	Name   string
	// Settings returns the current settings.
	Settings func() Settings
	// Routes returns one connection to each other server of the cluster, and the configured routes that are down.
	Routes func() (links []*core.Conn, unreachable []drops.Gap)
	// Gateways returns the connection to each other cluster, and the clusters without one.
	Gateways func() (links []*core.Conn, unreachable []drops.Gap)
	// UnreachableHubs returns the leafnode remotes of the account that have no connection.
	UnreachableHubs func(account string) []drops.Gap
	// Flows returns the server's own flows, in the accounts that includes accepts.
	Flows func(q *flows.Query, pointLength time.Duration, includes func(account string) bool) (*flows.Report, error)
	// Judge returns the findings of a finished report.
	Judge func(*flows.Report) flows.Verdict
	// SweepFlows is called after erasures and purges, which concern the flows too. It must not block.
	SweepFlows func()
}

// Settings are the options of a server that a reload can change.
type Settings struct {
	HasJetStream    bool
	JetStreamDomain string
	// TraceDomain is the name under which the server's tracing domain appears if it is opaque.
	TraceDomain string
	MaxPayload  int
}

// Finder searches the histories of all servers for the drops of one account. It implements core.DropFinder.
type Finder struct {
	server     Server
	departures departures

	// Guarded by mu.
	mu           sync.Mutex
	numSearches  int
	byAccount    map[string]int       // the searches in progress
	seen, before map[queryKey]bool    // the latest queries, and the ones before them
	lastCall     uint64               // the id of the latest call
	calls        map[uint64]*openCall // the calls that await responses
}

// queryKey identifies a query in one account. Leafnodes can lead the same query to several accounts of a server.
type queryKey struct{ id, account string }

// query is the body of a call.
type query struct {
	drops.Query
	QueryID string        `json:"query_id"`
	Account string        `json:"acc,omitempty"` // empty over a leafnode connection, which has its own account
	Time    time.Duration `json:"time"`          // within which the response is due
	// ViaLeafnode is set if the query has entered the cluster from a leafnode, and Isolated if that one may not reach
	// other leafnodes.
	ViaLeafnode bool `json:"via_leafnode,omitempty"`
	Isolated    bool `json:"isolated,omitempty"`
	// Asker lets each server leave out what the client may not see before it applies the limit. It is nil for a client
	// without permissions, and is not sent to a hub's leafnodes. The client's own server filters the answer in any
	// case. [I-3]
	Asker *asker `json:"asker,omitempty"`
}

// asker describes the client that has sent a query.
type asker struct {
	User   string       `json:"user,omitempty"`
	Rules  access.Rules `json:"rules"`
	Domain string       `json:"domain,omitempty"` // the JetStream domain of its server
}

// response is the response to a client.
type response struct {
	api.Response
	*drops.Answer
}

// NewFinder returns a Finder for the server.
func NewFinder(s Server) *Finder {
	return &Finder{server: s, byAccount: make(map[string]int), seen: make(map[queryKey]bool), calls: make(map[uint64]*openCall)}
}

// ServeClient implements core.DropFinder.
func (f *Finder) ServeClient(c *core.Conn, reply, body []byte) {
	g := c.Grant()
	respond := func(p *core.Publisher, reply []byte, r response) {
		p.PublishInternal(g.Account, reply, nil, nil, encodeResponse(r))
	}
	refuse := func(code int, why string) {
		respond(c.Publisher(), reply, response{Response: api.Response{Error: &api.Error{Code: code, ErrCode: api.ErrBadRequest.ErrCode, Description: why}}})
	}
	q := query{QueryID: rand.Text(), Account: g.Account.Name(), Time: searchTime}
	if err := decodeQuery(body, &q.Query, &q.Query); err != nil {
		refuse(http.StatusBadRequest, err.Error())
		return
	}
	if g.Permissions.DeniesPublish([]byte(api.Prefix + drops.FindRequest)) {
		refuse(http.StatusForbidden, "permissions deny "+api.Prefix+drops.FindRequest) // it was asked for under a domain's prefix
		return
	}
	f.rememberQuery(&q)
	ownReply := bytes.Clone(reply)
	started := f.start(q.Account, 1, func(p *core.Publisher) {
		settings := f.server.Settings()
		a := f.answerClient(c, g, &q, &settings)
		a.Account, a.IsSystemAccount = q.Account, g.Account.IsSystem()
		limit := min(settings.MaxPayload, maxAnswerBytes)
		for len(encodeResponse(response{Answer: a})) > limit && shrink(a) {
		}
		respond(p, ownReply, response{Answer: a})
	})
	if !started {
		refuse(http.StatusTooManyRequests, "too many searches for drops are in progress; try again in a moment")
	}
}

func encodeResponse(r response) []byte {
	r.Type = drops.FindResponseType
	return encode(r)
}

// answerClient returns what the client c, whose grant is g, may know.
func (f *Finder) answerClient(c *core.Conn, g *core.Grant, q *query, settings *Settings) *drops.Answer {
	self := c.DescribeForDrop()
	v := disclosure.NewClientViewer(self.User, g.Permissions, settings.JetStreamDomain)
	if g.Permissions != nil {
		q.Asker = &asker{User: self.User, Rules: g.Permissions.Rules(), Domain: settings.JetStreamDomain}
	}
	r := f.gather(c, q, v)
	r.View = max(r.View, g.Account.DefaultTraceView())
	if c.WidestTraceView() < g.Account.DefaultTraceView() {
		r.View = c.WidestTraceView() // an insider
	}
	r.leaveDomain(settings.TraceDomain, self, v)
	a := &r.Outside
	v.Filter(a, &q.Query)
	a.Restricted = a.Restricted || (g.Permissions != nil && v.MayMiss(&q.Query))
	a.HasLeafnode = !g.Account.HidesTopology() && len(g.Account.EstablishedLeafnodes()) > 0
	keepNewest(a, q.Limit)
	removeAnsweredGaps(a)
	a.NamesDomains = true
	for i := range a.Drops {
		if e := &a.Drops[i]; !e.IsMadeByStream() {
			e.Domain = ""
		}
	}
	a.Drops, a.Searched = append([]drops.Entry{}, a.Drops...), append([]drops.Coverage{}, a.Searched...) // [] and not null
	return a
}

// ServeLink implements core.DropFinder.
func (f *Finder) ServeLink(c *core.Conn, call core.LinkCall) {
	if call.IsResponse {
		f.receiveResponse(c, call)
		return
	}
	if body, isAboutFlows := bytes.CutPrefix(call.Body, []byte(flowsTag)); isAboutFlows {
		f.serveFlowsCall(c, call.ID, body)
		return
	}
	respond := func(r *report) {
		// A response that does not fit even when it is shrunk is sent empty.
		if !c.SendCall(core.LinkCall{ID: call.ID, IsResponse: true, Body: r.encodeWithin(c.PeerMaxPayload())}) {
			c.SendCall(core.LinkCall{ID: call.ID, IsResponse: true})
		}
	}
	var q query
	if err := decodeQuery(call.Body, &q, &q.Query); err != nil || len(q.QueryID) > maxQueryIDBytes {
		respond(&report{Refusal: whyUnreadable})
		return
	}
	v := f.newPeerViewer(c)
	q.Time = min(q.Time, searchTime)
	if c.Kind().IsLeafnode() {
		la, _ := c.LeafnodeAccess()
		q.Account = c.Account().Name()
		q.ViaLeafnode = true
		q.Isolated = la.IsIsolated && !c.Kind().IsSpoke()
	}
	switch {
	case !v.MayAsk(f.server.Settings().JetStreamDomain):
		respond(&report{Refusal: whyDenied})
	case f.rememberQuery(&q):
		respond(new(report))
	case !f.start(q.Account, 1, func(*core.Publisher) { respond(f.answerLink(c, &q, v)) }):
		respond(&report{Refusal: whyBusy})
	}
}

// answerLink returns what the server behind c, for which v stands, may know.
func (f *Finder) answerLink(c *core.Conn, q *query, v *disclosure.Viewer) *report {
	viewers := []*disclosure.Viewer{v}
	if q.Asker != nil {
		if p, err := access.NewPermissions(q.Asker.Rules); err == nil {
			viewers = append(viewers, disclosure.NewClientViewer(q.Asker.User, p, q.Asker.Domain))
		}
	}
	r := f.gather(c, q, viewers...)
	if !c.IsInTraceDomain() {
		r.leaveDomain(f.server.Settings().TraceDomain, nil, v)
	}
	v.Filter(&r.Inside, &q.Query)
	v.Filter(&r.Outside, &q.Query)
	return r
}

// rememberQuery remembers a query, and reports whether it has arrived before.
func (f *Finder) rememberQuery(q *query) (wasKnown bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rememberLocked(queryKey{q.QueryID, q.Account})
}

func (f *Finder) rememberLocked(key queryKey) (wasKnown bool) {
	if f.seen[key] || f.before[key] {
		return true
	}
	if len(f.seen) == rememberedQueries {
		f.seen, f.before = make(map[queryKey]bool), f.seen
	}
	f.seen[key] = true
	return false
}

// start runs a search on a goroutine of its own, which ends within searchTime. It counts as weight searches. start
// returns false if too many are in progress.
func (f *Finder) start(account string, weight int, search func(p *core.Publisher)) bool {
	if !f.countSearch(account, weight) {
		return false
	}
	f.server.Broker.Go("find drops", func() {
		defer f.countSearch(account, -weight)
		p := f.server.Broker.NewPublisher(core.KindAccount)
		// RunWithRecovery logs a panic, and the asker's wait has a timeout, so the error can be ignored.
		_ = p.RunWithRecovery("a search for drops in", account, func() { search(p) })
		p.EndBatch()
	})
	return true
}

func (f *Finder) countSearch(account string, delta int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.numSearches+delta > maxSearches || f.byAccount[account]+delta > maxAccountSearches {
		return false
	}
	f.numSearches += delta
	f.byAccount[account] += delta
	if f.byAccount[account] == 0 {
		delete(f.byAccount, account)
	}
	return true
}

// maxQueryIDBytes bounds the memory of the remembered queries.
const maxQueryIDBytes = 64

// decodeQuery decodes body, which may be empty, into dst, and normalizes q, which is a part of dst.
func decodeQuery(body []byte, dst any, q *drops.Query) error {
	if len(body) > maxQueryBytes {
		return errors.New("the query is too long")
	}
	if len(bytes.TrimSpace(body)) > 0 {
		if err := json.Unmarshal(body, dst); err != nil {
			return errors.New("the query is not valid JSON, or a field has the wrong type")
		}
	}
	return q.Normalize()
}

// encode returns v as JSON. It fails only for a time beyond the year 9999, which no clock and no decoded JSON has.
func encode(v any) []byte {
	text, _ := json.Marshal(v)
	return text
}
