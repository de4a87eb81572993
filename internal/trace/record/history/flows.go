package history

// This file answers $JS.API.FLOWS.GET. The query takes the way of a search for drops. The operator's query, which is
// for all accounts, crosses each leafnode connection as a query for that connection's account.

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// maxFlowsResponseBytes limits the response to a client, whatever max_payload is.
const maxFlowsResponseBytes = 4 << 20

// flowsQuery is the body of a call, after flowsTag.
type flowsQuery struct {
	flows.Query
	PointLength time.Duration `json:"point_length"`
	// IsOperator is set if the asker has the system account. It does not cross leafnode connections.
	IsOperator bool `json:"operator,omitempty"`
	// SkipsHubs is set if the query does not cross a leafnode connection to a hub that asks for itself.
	SkipsHubs bool `json:"skips_hubs,omitempty"`
	// Way has the id, the time and what concerns leafnodes. Its other fields are not used.
	Way query `json:"way"`
}

// flowsResponse is the response to a client.
type flowsResponse struct {
	api.Response
	*flows.Report
}

func newFlowsQuery(asked flows.Query, isOperator bool) (*flowsQuery, error) {
	now := time.Now()
	if err := asked.Normalize(now); err != nil {
		return nil, err
	}
	if asked.Detail != nil {
		asked.Account = asked.Detail.Account
	}
	return &flowsQuery{Query: asked, PointLength: asked.PointLength(now), IsOperator: isOperator, Way: query{QueryID: rand.Text(), Time: searchTime}}, nil
}

// Flows returns the flows of all servers, as the operator sees them.
func (f *Finder) Flows(asked flows.Query) (*flows.Report, error) {
	q, err := newFlowsQuery(asked, true)
	if err != nil {
		return nil, err
	}
	return f.askAsOperator(q)
}

func (f *Finder) askAsOperator(q *flowsQuery) (*flows.Report, error) {
	f.claimFlows(q)
	a, err := f.gatherFlows(nil, q, nil)
	if err != nil {
		return nil, err
	}
	r := a.finish(q, "")
	f.finishFlows(r, q)
	return r, nil
}

// finishFlows makes the sum of all servers' reports the answer for a user.
func (f *Finder) finishFlows(r *flows.Report, q *flowsQuery) {
	r.Finish()
	if q.Findings {
		r.IsOpen = q.IsOpen
		r.Verdict = f.server.Judge(r)
		r.Flows = slices.DeleteFunc(r.Flows, func(f flows.Flow) bool { return f.IsEmpty() }) // they came for their past
	}
}

// ServeFlows implements core.DropFinder.
func (f *Finder) ServeFlows(c *core.Conn, reply, body []byte) {
	g, settings := c.Grant(), f.server.Settings()
	reply = bytes.Clone(reply)
	refuse := func(p *core.Publisher, code int, why string) {
		r := api.Response{Type: flows.ResponseType, Error: &api.Error{Code: code, ErrCode: api.ErrBadRequest.ErrCode, Description: why}}
		p.PublishInternal(g.Account, reply, nil, nil, encode(r))
	}
	v := disclosure.NewClientViewer(c.DescribeForDrop().User, g.Permissions, settings.JetStreamDomain)
	v.IsRestricted = g.Permissions != nil
	q, code, err := parseClientsFlowsQuery(body, g, g.Account.IsSystem() && v.MaySeeAllFlows())
	if err != nil {
		refuse(c.Publisher(), code, err.Error())
		return
	}
	f.claimFlows(q)
	started := f.start(flowsSlot(g.Account.Name()), flowsWeight, func(p *core.Publisher) {
		a, err := f.gatherFlows(c, q, nil)
		if err != nil {
			refuse(p, http.StatusTooManyRequests, err.Error())
			return
		}
		if c.WidestTraceView() < g.Account.DefaultTraceView() {
			a.view = c.WidestTraceView() // an insider
		}
		r := a.finish(q, settings.TraceDomain)
		if !q.IsOperator {
			v.FilterFlows(r, &q.Query)
		}
		f.finishFlows(r, q)
		text := encodeWithin(min(settings.MaxPayload, maxFlowsResponseBytes), r.Shorten, func() []byte {
			return encode(flowsResponse{api.Response{Type: flows.ResponseType}, r})
		})
		if text == nil {
			refuse(p, http.StatusRequestEntityTooLarge, "the flows exceed max_payload")
			return
		}
		p.PublishInternal(g.Account, reply, nil, nil, text)
	})
	if !started {
		refuse(c.Publisher(), http.StatusTooManyRequests, "too many requests for flows are in progress; try again in a moment")
	}
}

// parseClientsFlowsQuery returns an HTTP status with an error.
func parseClientsFlowsQuery(body []byte, g *core.Grant, isOperator bool) (_ *flowsQuery, code int, _ error) {
	var asked flows.Query
	if len(body) > maxQueryBytes || (len(bytes.TrimSpace(body)) > 0 && json.Unmarshal(body, &asked) != nil) {
		return nil, http.StatusBadRequest, errors.New("the query is too long or not valid JSON, or a field has the wrong type")
	}
	if g.Permissions.DeniesPublish([]byte(api.Prefix + flows.Request)) { // it was asked for under a domain's prefix
		return nil, http.StatusForbidden, errors.New("permissions deny " + api.Prefix + flows.Request)
	}
	q, err := newFlowsQuery(asked, isOperator)
	switch {
	case err != nil:
		return nil, http.StatusBadRequest, err
	case isOperator:
	case q.Account != "" && q.Account != g.Account.Name():
		return nil, http.StatusForbidden, errors.New("only a system user sees the flows of other accounts")
	default:
		q.Account = g.Account.Name()
	}
	return q, 0, nil
}

// encodeWithin calls shorten until the result of encode fits the limit. It returns nil if that fails.
func encodeWithin(limit int, shorten func() bool, encode func() []byte) []byte {
	for {
		if text := encode(); len(text) <= limit {
			return text
		}
		if !shorten() {
			return nil
		}
	}
}

// serveFlowsCall answers the query of another server.
func (f *Finder) serveFlowsCall(c *core.Conn, id uint64, body []byte) {
	// An empty response counts as none.
	respond := func(a *flowsAnswer) {
		var text []byte
		if a != nil {
			text = encodeWithin(int(min(cmp.Or(c.PeerMaxPayload(), maxAnswerBytes), maxAnswerBytes)), a.shorten, a.encode)
		}
		c.SendCall(core.LinkCall{ID: id, IsResponse: true, Body: text})
	}
	q, ok := parseFlowsCall(body)
	if !ok {
		respond(nil)
		return
	}
	if c.Kind().IsLeafnode() {
		la, _ := c.LeafnodeAccess()
		q.setAccount(c.Account().Name())
		q.IsOperator = false
		q.Way.ViaLeafnode, q.Way.Isolated = true, la.IsIsolated && !c.Kind().IsSpoke()
	}
	v, settings := f.newPeerViewer(c), f.server.Settings()
	if !v.MayAskForFlows(settings.JetStreamDomain) {
		respond(nil)
		return
	}
	answered, isNew := f.claimFlows(q)
	if !isNew {
		respond(newFlowsAnswer())
		return
	}
	started := f.start(flowsSlot(q.Account), flowsWeight, func(*core.Publisher) {
		a, err := f.gatherFlows(c, q, answered)
		if err == nil {
			if !c.IsInTraceDomain() {
				a.leaveDomain(q, settings.TraceDomain)
			}
			v.FilterFlows(a.inside, &q.Query)
			v.FilterFlows(a.outside, &q.Query)
		}
		if err == nil && c.Kind().IsLeafnode() {
			a.moveToAccount(q.Account, "") // the other server does not learn the account's name here
		}
		respond(a)
	})
	if !started {
		respond(nil)
	}
}

func parseFlowsCall(body []byte) (q *flowsQuery, ok bool) {
	q = new(flowsQuery)
	if len(body) > maxQueryBytes || json.Unmarshal(body, q) != nil || len(q.Way.QueryID) > maxQueryIDBytes {
		return nil, false
	}
	q.Way = query{QueryID: q.Way.QueryID, Time: min(q.Way.Time, searchTime), ViaLeafnode: q.Way.ViaLeafnode, Isolated: q.Way.Isolated}
	return q, q.PointLength >= flows.Step && q.PointLength <= flows.Retention && q.Since.Before(q.Until)
}

func (q *flowsQuery) setAccount(name string) {
	q.Account = name
	if q.Detail != nil {
		q.Detail = new(*q.Detail)
		q.Detail.Account = name
	}
}

// flowsWeight is how many searches for drops a query for flows counts as, because its answers are larger.
const flowsWeight = 4

// flowsSlot returns the name under which an account's queries for flows are counted, apart from its searches for drops.
func flowsSlot(account string) string { return account + " flows" }

// claimFlows reports whether q is new. The operator's query can come back from a leafnode as a query for one account,
// before or after it arrives itself. claimFlows then returns those accounts, so that none is counted twice.
func (f *Finder) claimFlows(q *flowsQuery) (answered []string, isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := q.Way.QueryID
	if all := (queryKey{id, ""}); f.seen[all] || f.before[all] || f.rememberLocked(queryKey{id, q.Account}) {
		return nil, false
	}
	if q.Account != "" {
		return nil, true
	}
	for _, keys := range []map[queryKey]bool{f.seen, f.before} {
		for key := range keys {
			if key.id == id && key.account != "" {
				answered = append(answered, key.account)
			}
		}
	}
	return answered, true
}

// gatherFlows asks this server and those behind it, except about the answered accounts. from is the connection on which
// q has arrived, or nil.
func (f *Finder) gatherFlows(from *core.Conn, q *flowsQuery, answered []string) (*flowsAnswer, error) {
	deadline := time.Now().Add(q.Way.Time)
	var inside, outside flows.Sum
	links, view, missing := f.findLinksForFlows(from, q)
	inside.Add(missing)
	addGap := func(result callResult) {
		c, sum := result.link, &inside
		gap, account := drops.Gap{Server: cmp.Or(c.Name(), "an unnamed server"), Why: result.refusal, Since: c.LastRead().Time()}, ""
		if c.Kind().IsLeafnode() {
			sum, account = &outside, c.Account().Name()
		}
		switch {
		case !c.PeerIsMidge():
			sum.Add(&flows.Report{NotCounted: []string{gap.Server}})
		case result.refusal == whySilent:
			f.departures.addSilence(c)
			sum.Add(reportGaps(q, account, gap))
		default:
			sum.Add(&flows.Report{Unanswered: []string{gap.Server}})
		}
	}
	call := f.beginCall(links, func(c *core.Conn, id uint64) (refusal string) {
		if !f.sendFlowsQuery(c, id, *q) {
			return whyDenied // an answer about flows gives no reasons
		}
		return ""
	})
	defer f.endCall(call)
	own, err := f.server.Flows(&q.Query, q.PointLength, func(account string) bool {
		return (q.Account == "" || account == q.Account) && !slices.Contains(answered, account)
	})
	if err != nil {
		return nil, err
	}
	inside.Add(own)
	for result := range f.await(call, deadline) {
		c := result.link
		a, ok := parseFlowsAnswer(result.body)
		if !ok {
			addGap(result)
			continue
		}
		f.acceptFlows(c, a, q)
		view = max(view, a.view)
		inside.Add(a.inside)
		outside.Add(a.outside)
	}
	a := &flowsAnswer{inside.Report(), outside.Report(), view}
	f.server.Broker.NameAccounts(a.inside.Flows)
	f.server.Broker.NameAccounts(a.outside.Flows)
	return a, nil
}

// findLinksForFlows returns the links over which q goes on, the account's view, and the servers that lack a link.
func (f *Finder) findLinksForFlows(from *core.Conn, q *flowsQuery) (links []*core.Conn, view trace.View, _ *flows.Report) {
	var missing flows.Sum
	var gaps report
	links, view = f.findNextServers(from, &gaps), f.server.Broker.TracePolicy().View
	routes, unreachable := f.server.Routes()
	if len(unreachable) <= len(f.departures.list("", routes, time.Time{})) { // the same servers are listed by name
		gaps.Inside.Missing = slices.DeleteFunc(gaps.Inside.Missing, func(g drops.Gap) bool { return slices.Contains(unreachable, g) })
	}
	missing.Add(reportGaps(q, "", gaps.Inside.Missing...))
	gateways, _ := f.server.Gateways()
	missing.Add(f.reportReturns(q, "", slices.Concat(routes, gateways)))
	addLeafnodes := func(name string, acc *core.Account) {
		var gaps report
		way := q.Way
		way.Account = name
		links = append(links, f.findNextLeafnodes(from, acc, &way, &gaps)...)
		if len(gaps.Inside.Missing) > 0 {
			missing.Add(reportGaps(q, name, gaps.Inside.Missing...))
		}
		if acc != nil {
			missing.Add(f.reportReturns(q, name, acc.EstablishedLeafnodes()))
		}
	}
	if q.Account == "" {
		for _, acc := range slices.Collect(f.server.Broker.Accounts()) {
			addLeafnodes(acc.Name(), acc)
		}
	} else {
		acc := f.server.Broker.LookupAccount(q.Account)
		addLeafnodes(q.Account, acc)
		if acc != nil {
			view = acc.DefaultTraceView()
		}
	}
	if q.SkipsHubs {
		links = slices.DeleteFunc(links, f.isToAskingHub)
	}
	return links, view, missing.Report()
}

// sendFlowsQuery sends as much of q as the server behind c may know, and reports whether it has.
func (f *Finder) sendFlowsQuery(c *core.Conn, id uint64, q flowsQuery) bool {
	q.Way.Time = q.Way.Time * 3 / 4
	la, _ := c.LeafnodeAccess()
	if _, isClosed := c.Closed(); isClosed || q.Way.Time < minSearchTime || !f.newOwnViewer(c).MayAskForFlows(la.Domain) {
		return false
	}
	if c.Kind().IsLeafnode() {
		q.setAccount("")
		q.IsOperator = false
		q.Way.ViaLeafnode, q.Way.Isolated = false, false
	}
	return c.SendCall(core.LinkCall{ID: id, Body: append([]byte(flowsTag), encode(&q)...)})
}

// acceptFlows reduces the answer from a link to what the link's permissions accept. A leafnode connection speaks only
// for its own account.
func (f *Finder) acceptFlows(c *core.Conn, a *flowsAnswer, q *flowsQuery) {
	if !c.IsInTraceDomain() {
		a.leaveDomain(q, c.Name()) // changes nothing, unless the two servers disagree about their domains
	}
	if c.Kind().IsLeafnode() {
		a.moveToAccount("", c.Account().Name())
	}
	f.newOwnViewer(c).FilterFlows(a.outside, &q.Query)
}
