package livepage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
)

// The limits of a search.
const (
	maxSearchBytes = drops.MaxSubjectBytes
	maxFoundDrops  = 100
	maxFoundTraces = 20 // each has up to 16 KB
)

// SearchResult is what the histories of all servers have for an id, a trace id or a subject. It has no stored messages,
// because the system account may not read the streams of other accounts; /ui/find does that as a user. [I-3] [I-34]
type SearchResult struct {
	Drops      []FoundDrop  `json:"drops"`  // the newest first
	Traces     []FoundTrace `json:"traces"` // the results of standing watches, the newest first
	MoreDrops  bool         `json:"moreDrops"`
	MoreTraces bool         `json:"moreTraces"`

	Searched  int         `json:"searched"`           // the number of servers
	Since     time.Time   `json:"since,omitzero"`     // how far back all of their histories reach
	Restarted time.Time   `json:"restarted,omitzero"` // the latest start of a server within that time
	LeftOut   int64       `json:"leftOut"`            // the dropped messages that have no record
	Missing   []drops.Gap `json:"missing"`            // the servers that were not searched, or only in part
}

// FoundDrop is a drop that a search has found.
type FoundDrop struct {
	DropExampleView
	Account string `json:"account"`
	Reason  string `json:"reason"`
	Text    string `json:"text"`
	IsLoss  bool   `json:"loss"` // the record proves it; otherwise the message may or may not be lost
}

// FoundTrace is the result of a standing watch that a search has found.
type FoundTrace struct {
	TraceView
	Key string `json:"key"` // for /ui/trace?kept=KEY
}

// parseSearch returns a query for each thing that text can be, the likeliest first.
func parseSearch(text string) ([]drops.Query, error) {
	switch {
	case text == "":
		return nil, badLookupError{errors.New("enter an id, a trace id or a subject")}
	case len(text) > maxSearchBytes:
		return nil, badLookupError{fmt.Errorf("a search has %d bytes at most", maxSearchBytes)}
	}
	traceID := strings.ToLower(text)
	if c, ok := trace.ParseTraceparent(text); ok {
		traceID = c.TraceID.String()
	}
	queries := []drops.Query{{TraceID: traceID}, {ID: text}, {Subject: text}}
	if subject.Valid(text) && !subject.ValidLiteral(text) {
		slices.Reverse(queries)
	}
	return slices.DeleteFunc(queries, func(q drops.Query) bool { return q.Normalize() != nil }), nil
}

// search is a search in progress.
type search struct {
	result         SearchResult
	drops, watched foundRecords
	failures       map[serverIdentity]string // why a server has not searched
	incomplete     map[serverIdentity]string // why it has not searched all of its disk
}

// foundRecords holds the newest of the records that several queries have found.
type foundRecords struct {
	limit   int
	list    []*record
	hasMore bool
}

func (f *foundRecords) add(x *record) {
	at, isKnown := slices.BinarySearchFunc(f.list, x, func(a, b *record) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.server.ID, b.server.ID), cmp.Compare(b.Serial, a.Serial))
	})
	if isKnown {
		return
	}
	f.list = slices.Insert(f.list, at, x)
	if len(f.list) > f.limit {
		f.list, f.hasMore = f.list[:f.limit], true
	}
}

// lookUpSearch serves /ui/search?q=TEXT.
func (h *viewBroadcaster) lookUpSearch(ctx context.Context, query url.Values) (*SearchResult, error) {
	queries, err := parseSearch(strings.TrimSpace(query.Get("q")))
	if err != nil {
		return nil, err
	}
	now := h.latestSnapshot()
	s := &search{
		result: SearchResult{Drops: []FoundDrop{}, Traces: []FoundTrace{}, LeftOut: now.numLeftOut, Missing: []drops.Gap{}},
		drops:  foundRecords{limit: maxFoundDrops}, watched: foundRecords{limit: maxFoundTraces},
		failures: make(map[serverIdentity]string), incomplete: make(map[serverIdentity]string),
	}
	var requests []any
	for _, q := range queries {
		q.Limit = maxFoundDrops
		requests = append(requests, historyRequest{q, false})
		q.Limit = maxFoundTraces
		requests = append(requests, historyRequest{q, true})
	}
	counts, err := h.ask(ctx, inquiry{"DROPZ", requests, askTimeout, now.respondingServers("DROPZ")}, s.addResponse)
	if err != nil {
		return nil, err
	}
	s.addCoverage(now, counts, len(requests))
	kept := h.collected.Load()
	for _, x := range s.drops.list {
		if kept != nil {
			kept.state.recentDrops.add(x.key(), x)
		}
		s.result.Drops = append(s.result.Drops, now.viewFoundDrop(x))
	}
	for _, x := range s.watched.list {
		if m := decodeSample(x.Result); m != nil {
			s.result.Traces = append(s.result.Traces, FoundTrace{*m.view, x.key()})
		}
	}
	s.result.MoreDrops, s.result.MoreTraces = s.drops.hasMore, s.watched.hasMore
	return &s.result, nil
}

func (s *search) addResponse(e *envelope) {
	f, err := e.decodeFound()
	if err != nil {
		s.failures[e.Server] = err.Error()
		return
	}
	if f.Incomplete != "" {
		s.incomplete[e.Server] = cmp.Or(s.incomplete[e.Server], f.Incomplete)
	}
	if f.Since.After(s.result.Since) {
		s.result.Since = f.Since
	}
	if f.Restarted.After(s.result.Restarted) {
		s.result.Restarted = f.Restarted
	}
	into := &s.drops
	for x := range recordsOf(f, &e.Server) {
		if x.Result != nil {
			into = &s.watched
		}
		into.add(x)
	}
	into.hasMore = into.hasMore || f.More
}

// addCoverage says which servers were not searched, and why. counts has the number of responses by server ID. [I-1]
func (s *search) addCoverage(now *snapshot, counts map[string]int, numRequests int) {
	missing := make(map[string]string)
	for _, stream := range now.streams {
		for _, r := range stream.Replicas {
			if r.State == replicaOffline {
				missing[r.Server] = "it is offline"
			}
		}
	}
	for _, name := range now.outside {
		missing[name] = "it is a leafnode that does not share the system account"
	}
	for _, known := range now.servers {
		switch name := serverName(known.Name); {
		case counts[known.ID] >= numRequests:
			delete(missing, name)
		case known.lacksDropz && !known.isSilent:
			missing[name] = "it is a nats-server, which keeps no history"
		default:
			missing[name] = "it has not responded"
		}
	}
	for server, why := range s.incomplete {
		missing[serverName(server.Name)] = "its disk was not searched in full: " + tracepage.SanitizeText(why)
	}
	for server, why := range s.failures {
		missing[serverName(server.Name)] = tracepage.SanitizeText(why)
		delete(counts, server.ID)
	}
	for _, n := range counts {
		if n >= numRequests {
			s.result.Searched++
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(missing), compareNames) {
		s.result.Missing = append(s.result.Missing, drops.Gap{Server: name, Why: missing[name]})
	}
}
