package history

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/disclosure"
	"github.com/midge-nats/midge/internal/investigate/drops"
)

// Why a server's history was not searched. [I-1]
const (
	whyNoHistory  = "it keeps no history: it is a nats-server or an earlier midge"
	whySilent     = "it did not answer in time"
	whyClosed     = "its connection closed during the search"
	whyDenied     = "the permissions of the leafnode connection do not allow $JS.API." + drops.FindRequest
	whyBusy       = "it has too many searches in progress"
	whyTooFar     = "it is too many links away"
	whyTooLarge   = "the query or its answer exceeds the max_payload of the connection"
	whyUnreadable = "the query or its answer could not be read"
	whyHidden     = "it shows nothing of its servers"
)

// openCall is a query that has been sent over some links.
type openCall struct {
	awaited map[*core.Conn]bool // guarded by Finder.mu
	results chan callResult     // has room for all links
}

// callResult is the response from one link.
type callResult struct {
	link     *core.Conn
	body     []byte
	isClosed bool
}

// gather searches this server and those behind it, for a query that has arrived on the connection from. Records that
// one of the viewers may not see do not count towards a limit.
func (f *Finder) gather(from *core.Conn, q *query, viewers ...*disclosure.Viewer) *report {
	start := time.Now()
	acc := f.server.Broker.LookupAccount(q.Account) // nil if it has no clients here, but it may have records on disk
	r := &report{View: f.server.Broker.TracePolicy().View}
	if acc != nil {
		r.View = acc.DefaultTraceView()
	}
	next := *q
	// The asker's limit applies last, because a link on the way back may hide further records.
	next.Time, next.Limit = q.Time*3/4, drops.MaxLimit
	id, call, pending := f.send(f.findNextLinks(from, acc, q, r), &next, r)
	defer f.endCall(id)
	own := disclosure.NewRedactingViewer(f.server.Broker.TracePolicy().Redact) // D-12 lets each server on the way redact
	merge(&r.Inside, f.searchOwnHistory(acc, &next, append(viewers, own), start.Add(next.Time)))

	timeout := time.NewTimer(time.Until(start.Add(q.Time)))
	defer timeout.Stop()
	for len(pending) > 0 {
		select {
		case result := <-call.results:
			delete(pending, result.link)
			f.addResult(r, &result, q, viewers)
		case <-timeout.C:
			if len(call.results) > 0 { // this server was slow, not the others
				timeout.Reset(0)
				continue
			}
			for c := range pending {
				r.addGap(c, whySilent)
			}
			clear(pending)
		}
	}
	own.Filter(&r.Inside, &q.Query)
	own.Filter(&r.Outside, &q.Query)
	return r
}

// findNextLinks returns the links over which a query goes on, and adds the servers that should have one to the gaps of
// r. As with messages, the first server of a cluster asks the others, and the first cluster asks the other clusters.
func (f *Finder) findNextLinks(from *core.Conn, acc *core.Account, q *query, r *report) (links []*core.Conn) {
	if !from.Kind().IsRoute() {
		routes, unreachable := f.server.Routes()
		departed := f.departures.list("", routes, time.Time{})
		for i := range departed {
			departed[i].IsLinkDown = len(unreachable) > 0 // it stands for a configured route
		}
		if len(unreachable) <= len(departed) { // the servers are listed by name, so their addresses are needed only for a refusal
			unreachable = slices.DeleteFunc(unreachable, func(g drops.Gap) bool { return g.Why == drops.WhyUnreachable || g.Why == drops.WhyLinkClosed })
		}
		r.Inside.Missing = slices.Concat(r.Inside.Missing, departed, unreachable)
		links = routes
	}
	if !from.Kind().IsRoute() && !from.Kind().IsGateway() {
		gateways, unreachable := f.server.Gateways()
		r.Inside.Missing = append(r.Inside.Missing, unreachable...)
		links = append(links, gateways...)
	}
	r.Inside.Missing = append(r.Inside.Missing, f.server.UnreachableHubs(q.Account)...)
	if acc == nil {
		return links
	}
	leafnodes := acc.EstablishedLeafnodes()
	if !q.ViaLeafnode { // a leafnode has no business knowing of others that it might have been isolated from
		// Only this server says so, and no message goes there, so a tracing domain hides it. [D-7]
		r.Inside.Missing = append(r.Inside.Missing, f.departures.list(q.Account, leafnodes, f.server.Broker.History().EndOf(q.Account))...)
	}
	return append(links, slices.DeleteFunc(leafnodes, func(c *core.Conn) bool {
		la, _ := c.LeafnodeAccess()
		return c == from || (!c.Kind().IsSpoke() && (q.Isolated || (q.ViaLeafnode && la.IsIsolated)))
	})...)
}

// send sends a query over the links, and returns those that owe a result. It adds the others to the gaps of r.
func (f *Finder) send(links []*core.Conn, q *query, r *report) (id uint64, call *openCall, pending map[*core.Conn]bool) {
	id, call = f.beginCall(links)
	pending = make(map[*core.Conn]bool, len(links))
	for _, c := range links {
		la, _ := c.LeafnodeAccess()
		_, isClosed := c.Closed()
		switch {
		case isClosed:
			r.addGap(c, whyClosed)
		case !c.PeerTakesCalls():
			r.addGap(c, whyNoHistory)
		case !f.newOwnViewer(c).MayAsk(la.Domain):
			r.addGap(c, whyDenied)
		case q.Time < minSearchTime:
			r.addGap(c, whyTooFar)
		case !sendQuery(c, id, *q):
			r.addGap(c, whyTooLarge)
		default:
			pending[c] = true
			continue
		}
		f.forgetLink(call, c)
	}
	return id, call, pending
}

// sendQuery sends as much of q as the server behind c may know, and reports whether that fits the link's max_payload.
func sendQuery(c *core.Conn, id uint64, q query) bool {
	if c.Kind().IsLeafnode() {
		q.Account = ""
		q.ViaLeafnode = false
		q.Isolated = false
		if !c.Kind().IsSpoke() {
			q.Asker = nil
		}
	}
	if body := encode(&q); len(body) <= maxQueryBytes && c.SendCall(core.LinkCall{ID: id, Body: body}) {
		return true
	}
	hadAsker := q.Asker != nil
	q.Asker = nil
	return hadAsker && sendQuery(c, id, q)
}

// searchOwnHistory returns this server's part of the answer. acc may be nil.
func (f *Finder) searchOwnHistory(acc *core.Account, q *query, viewers []*disclosure.Viewer, deadline time.Time) *drops.Answer {
	if q.Absence {
		return &drops.Answer{Absence: f.findOwnAbsence(acc, q, viewers), Searched: []drops.Coverage{{Server: f.server.Name}}}
	}
	h, domain := f.server.Broker.History(), f.server.Settings().JetStreamDomain
	found := h.Search(drops.Search{Query: q.Query, Accounts: []string{q.Account}, Deadline: deadline, IsVisible: func(e drops.Entry) bool {
		e.Domain = domain
		return !isPrivate(e.Subject, acc != nil && acc.IsSystem()) && !slices.ContainsFunc(viewers, func(v *disclosure.Viewer) bool { return !v.Admit(&e, &q.Query) })
	}})
	var ledger *drops.Ledger
	if acc != nil {
		ledger = acc.Drops()
	}
	var omitted drops.Omissions
	h.AddOmissionsTo(&omitted, q.Account, ledger)
	a := &drops.Answer{More: found.More, Searched: []drops.Coverage{{Server: f.server.Name, Since: found.Since, LeftOut: omitted.Total()}}}
	if found.Incomplete != "" {
		a.Missing = []drops.Gap{{Server: "the disk of " + f.server.Name, Why: found.Incomplete}}
	}
	for _, x := range found.Items {
		e := x.Entry
		e.Server, e.Domain = f.server.Name, domain
		disclosure.RemoveOtherAccounts(&e)
		a.Drops = append(a.Drops, e)
	}
	return a
}

// addResult adds the response from a link to r, as far as the link's permissions accept it and the viewers may see it.
func (f *Finder) addResult(r *report, result *callResult, q *query, viewers []*disclosure.Viewer) {
	c := result.link
	var got report
	switch {
	case result.isClosed:
		got.Refusal = whyClosed
	case len(result.body) == 0:
		got.Refusal = whyTooLarge
	case json.Unmarshal(result.body, &got) != nil:
		got.Refusal = whyUnreadable
	}
	if got.Refusal != "" {
		r.addGap(c, got.Refusal)
		return
	}
	own := f.newOwnViewer(c)
	if c.IsInTraceDomain() {
		r.View = max(r.View, got.View)
	} else {
		got.leaveDomain(c.Name(), nil, own) // changes nothing, unless the two servers disagree about their domains
	}
	own.Filter(&got.Outside, &q.Query)
	for i := range got.Outside.Missing {
		if g := &got.Outside.Missing[i]; g.IsLinkDown && c.Kind().IsLeafnode() {
			g.Behind = cmp.Or(g.Behind, c.Name())
		}
	}
	for _, v := range viewers { // before the merge, which applies a limit
		v.Filter(&got.Inside, &q.Query)
		v.Filter(&got.Outside, &q.Query)
	}
	merge(&r.Inside, &got.Inside)
	merge(&r.Outside, &got.Outside)
}

func (f *Finder) beginCall(links []*core.Conn) (id uint64, call *openCall) {
	call = &openCall{awaited: make(map[*core.Conn]bool, len(links)), results: make(chan callResult, len(links))}
	for _, c := range links {
		call.awaited[c] = true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastCall++
	f.calls[f.lastCall] = call
	return f.lastCall, call
}

func (f *Finder) forgetLink(call *openCall, c *core.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(call.awaited, c)
}

func (f *Finder) endCall(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.calls, id)
}

// receiveResponse passes a response to the search that awaits it, if there is one.
func (f *Finder) receiveResponse(c *core.Conn, response core.LinkCall) {
	result := callResult{link: c}
	if len(response.Body) <= maxAnswerBytes {
		result.body = bytes.Clone(response.Body)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls[response.ID].deliverLocked(result)
}

// LinkClosed implements core.DropFinder.
func (f *Finder) LinkClosed(c *core.Conn) {
	f.departures.add(c)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, call := range f.calls {
		call.deliverLocked(callResult{link: c, isClosed: true})
	}
}

// deliverLocked takes the first result of each link. k may be nil.
func (k *openCall) deliverLocked(result callResult) {
	if k != nil && k.awaited[result.link] {
		delete(k.awaited, result.link)
		k.results <- result
	}
}
