package history

import (
	"bytes"
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Why a server's history was not searched. [I-1]
const (
	whyNoHistory  = "it keeps no history: it is a nats-server"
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
	id      uint64
	awaited map[*core.Conn]bool // guarded by Finder.mu
	results chan callResult     // gets one for each link, and has room for all
}

// callResult is the response from one link.
type callResult struct {
	link    *core.Conn
	body    []byte
	refusal string // why there is no body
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
	links := append(f.findNextServers(from, r), f.findNextLeafnodes(from, acc, q, r)...)
	call := f.beginCall(links, func(c *core.Conn, id uint64) string { return f.send(c, id, &next) })
	defer f.endCall(call)
	own := disclosure.NewRedactingViewer(f.server.Broker.TracePolicy().Redact) // D-12 lets each server on the way redact
	merge(&r.Inside, f.searchOwnHistory(acc, &next, append(viewers, own), start.Add(next.Time)))

	for result := range f.await(call, start.Add(q.Time)) {
		f.addResult(r, &result, q, viewers)
	}
	own.Filter(&r.Inside, &q.Query)
	own.Filter(&r.Outside, &q.Query)
	return r
}

// await yields one result for each link. Those that have come count also after the deadline, because it may be this
// server that was slow.
func (f *Finder) await(call *openCall, deadline time.Time) iter.Seq[callResult] {
	return func(yield func(callResult) bool) {
		timeout := time.AfterFunc(time.Until(deadline), func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			for c := range call.awaited {
				call.deliverLocked(callResult{link: c, refusal: whySilent})
			}
		})
		defer timeout.Stop()
		for range cap(call.results) {
			if !yield(<-call.results) {
				return
			}
		}
	}
}

// findNextServers returns the routes and gateways over which a query goes on, and adds the servers that should have one
// to the gaps of r. As with messages, the first server of a cluster asks the others, and the first cluster asks the
// other clusters. from is nil for the server's own query.
func (f *Finder) findNextServers(from *core.Conn, r *report) (links []*core.Conn) {
	isFromRoute := from != nil && from.Kind().IsRoute()
	isFromGateway := from != nil && from.Kind().IsGateway()
	if !isFromRoute {
		routes, unreachable := f.server.Routes()
		departed := f.departures.list("", routes, time.Time{})
		for i := range departed {
			departed[i].IsLinkDown = len(unreachable) > 0 // it stands for a configured route
		}
		if len(unreachable) <= len(departed) { // the servers are listed by name, so their addresses are needed only for a refusal
			unreachable = slices.DeleteFunc(unreachable, func(g drops.Gap) bool { return g.IsGone })
		}
		r.Inside.Missing = slices.Concat(r.Inside.Missing, departed, unreachable)
		links = routes
	}
	if !isFromRoute && !isFromGateway {
		gateways, unreachable := f.server.Gateways()
		r.Inside.Missing = append(r.Inside.Missing, unreachable...)
		links = append(links, gateways...)
	}
	return links
}

// findNextLeafnodes is like findNextServers, for the leafnode connections of the query's account. acc may be nil.
func (f *Finder) findNextLeafnodes(from *core.Conn, acc *core.Account, q *query, r *report) []*core.Conn {
	r.Inside.Missing = append(r.Inside.Missing, f.server.UnreachableHubs(q.Account)...)
	if acc == nil {
		return nil
	}
	leafnodes := acc.EstablishedLeafnodes()
	if !q.ViaLeafnode { // a leafnode has no business knowing of others that it might have been isolated from
		// Only this server says so, and no message goes there, so a tracing domain hides it. [D-7]
		r.Inside.Missing = append(r.Inside.Missing, f.departures.list(q.Account, leafnodes, f.server.Broker.History().EndOf(q.Account))...)
	}
	return slices.DeleteFunc(leafnodes, func(c *core.Conn) bool {
		la, _ := c.LeafnodeAccess()
		return c == from || (!c.Kind().IsSpoke() && (q.Isolated || (q.ViaLeafnode && la.IsIsolated)))
	})
}

// send sends a query over the link c. It returns why it has not, or "".
func (f *Finder) send(c *core.Conn, id uint64, q *query) (refusal string) {
	la, _ := c.LeafnodeAccess()
	switch _, isClosed := c.Closed(); {
	case isClosed:
		return whyClosed
	case !c.PeerIsMidge():
		return whyNoHistory
	case !f.newOwnViewer(c).MayAsk(la.Domain):
		return whyDenied
	case q.Time < minSearchTime:
		return whyTooFar
	case !sendQuery(c, id, *q):
		return whyTooLarge
	}
	return ""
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
	h, settings := f.server.Broker.History(), f.server.Settings()
	domain := settings.JetStreamDomain
	isVisible := func(e drops.Entry) bool {
		e.Domain = domain
		return !isPrivate(e.Subject, acc != nil && acc.IsSystem()) &&
			!slices.ContainsFunc(viewers, func(v *disclosure.Viewer) bool { return !v.Admit(&e, &q.Query) })
	}
	found := h.Search(drops.Search{
		Query: q.Query, Accounts: []string{q.Account}, WithCopies: true, Deadline: deadline, IsVisible: isVisible,
		IsWithoutStreams: !settings.HasJetStream,
	})
	var ledger *drops.Ledger
	if acc != nil {
		ledger = acc.Drops()
	}
	var omitted drops.Omissions
	h.AddOmissionsTo(&omitted, q.Account, ledger)
	covered := drops.Coverage{Server: f.server.Name, Since: found.Since, IsCut: found.IsCut, Restarted: found.Restarted, LeftOut: omitted.Total()}
	a := &drops.Answer{More: found.More, Searched: []drops.Coverage{covered}}
	if found.Incomplete != "" {
		a.Missing = []drops.Gap{{Server: "the disk of " + f.server.Name, IsDescribed: true, Why: found.Incomplete}}
	}
	for _, x := range found.Items {
		e := x.Entry
		e.Server, e.Domain = cmp.Or(e.Server, f.server.Name), domain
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
	case result.refusal != "":
		got.Refusal = result.refusal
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

// beginCall calls send for each link, which returns why it has sent no query, or "". The caller must end the call.
func (f *Finder) beginCall(links []*core.Conn, send func(c *core.Conn, id uint64) (refusal string)) *openCall {
	call := &openCall{awaited: make(map[*core.Conn]bool, len(links))}
	for _, c := range links {
		call.awaited[c] = true
	}
	call.results = make(chan callResult, len(call.awaited))
	f.mu.Lock()
	f.lastCall++
	call.id, f.calls[f.lastCall] = f.lastCall, call
	f.mu.Unlock()
	for _, c := range links {
		if why := send(c, call.id); why != "" {
			f.deliver(call.id, callResult{link: c, refusal: why})
		}
	}
	return call
}

func (f *Finder) endCall(call *openCall) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.calls, call.id)
}

// receiveResponse passes a response to the search that awaits it, if there is one.
func (f *Finder) receiveResponse(c *core.Conn, response core.LinkCall) {
	result := callResult{link: c}
	if len(response.Body) <= maxAnswerBytes {
		result.body = bytes.Clone(response.Body)
	}
	f.deliver(response.ID, result)
}

func (f *Finder) deliver(id uint64, result callResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls[id].deliverLocked(result)
}

// LinkClosed implements core.DropFinder.
func (f *Finder) LinkClosed(c *core.Conn) {
	f.departures.add(c)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, call := range f.calls {
		call.deliverLocked(callResult{link: c, refusal: whyClosed})
	}
}

// deliverLocked takes the first result of each link. k may be nil.
func (k *openCall) deliverLocked(result callResult) {
	if k != nil && k.awaited[result.link] {
		delete(k.awaited, result.link)
		k.results <- result
	}
}
