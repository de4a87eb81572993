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
		case g.Since.IsZero():
			x.Text = fmt.Sprintf("The server %s does not answer.", wording.Name(g.Server))
		default:
			x.Text = fmt.Sprintf("The server %s has been gone for %s.", wording.Name(g.Server), wording.Duration(time.Since(g.Since)))
		}
		r.Facts = append(r.Facts, x)
	}
	return r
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
