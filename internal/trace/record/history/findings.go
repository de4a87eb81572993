package history

// This file has what the links between the servers add to the findings, and decides which server counts them. [I-57]

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// reportGaps returns a report of the servers that are gone. account is that of their leafnode connections, or empty.
func reportGaps(q *flowsQuery, account string, gaps ...drops.Gap) *flows.Report {
	r := new(flows.Report)
	for _, g := range gaps {
		r.Unanswered = append(r.Unanswered, g.Server)
		if !q.Findings || !q.IsAboutNow(time.Now()) {
			continue
		}
		x := flows.Fact{FactKey: flows.FactKey{Kind: flows.FactMissingServer, Account: account}, Server: g.Server, First: g.Since}
		switch {
		case g.IsDescribed:
			x.Text = fmt.Sprintf("There is no connection for %s: %s.", g.Server, g.Why)
			x.Remedy = "Check that the other server runs. The logs of both say why they do not connect."
		case g.Why == whySilent:
			x.Text = fmt.Sprintf("The server %s does not answer.", wording.Name(g.Server))
		default:
			x.Text = fmt.Sprintf("The server %s has been gone for %s.", wording.Name(g.Server), wording.Duration(time.Since(g.Since)))
		}
		r.Facts = append(r.Facts, x)
	}
	return r
}

// reportReturns returns a report of the servers behind the given links that have come back within the period of q.
func (f *Finder) reportReturns(q *flowsQuery, account string, links []*core.Conn) *flows.Report {
	r := new(flows.Report)
	if !q.Findings || !q.IsAboutNow(time.Now()) {
		return r
	}
	for _, c := range links {
		if since := f.departures.findLoss(account, c, q.Since.Add(-2*flows.Step)); !since.IsZero() { // a timeout shows late
			key := flows.FactKey{Kind: flows.FactReturnedServer, Account: account}
			r.Facts = append(r.Facts, flows.Fact{FactKey: key, Server: c.Name(), First: since})
		}
	}
	return r
}

// AnyResponds reports whether the server behind one of the links responds in time. A frozen one keeps its link for
// minutes.
func (f *Finder) AnyResponds(links []*core.Conn) bool {
	call := f.beginCall(links, func(c *core.Conn, id uint64) (refusal string) {
		if !c.SendCall(core.LinkCall{ID: id, Body: []byte(flowsTag)}) { // the response to an empty query is empty
			return whyClosed
		}
		return ""
	})
	defer f.endCall(call)
	for result := range f.await(call, time.Now().Add(searchTime)) {
		if result.refusal == "" {
			return true
		}
	}
	return false
}

// isToAskingHub reports whether c leads to a hub whose queries for flows come to this server.
func (f *Finder) isToAskingHub(c *core.Conn) bool {
	return c.Kind().IsSpoke() && c.PeerIsMidge() && f.newPeerViewer(c).MayAskForFlows(f.server.Settings().JetStreamDomain)
}

// ListOwnFindings returns the open findings of all servers below this one's hubs, without those that a hub has too.
func (f *Finder) ListOwnFindings() ([]flows.Finding, error) {
	q, err := newFlowsQuery(flows.Query{Findings: true}, true)
	if err != nil {
		return nil, err
	}
	q.SkipsHubs = true
	r, err := f.askAsOperator(q)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(r.Findings, func(x flows.Finding) bool {
		acc := f.server.Broker.LookupAccount(x.Account)
		return acc != nil && slices.ContainsFunc(acc.EstablishedLeafnodes(), f.isToAskingHub)
	}), nil
}
