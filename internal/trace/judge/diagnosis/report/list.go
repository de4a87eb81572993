// Package report presents what the servers say about consumers, mirrors and sources, as midge explain prints it. It is
// not linked into the server.
package report

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
)

// ConsumerList is the answer about one stream or all. A stream without a leader is an entry of Consumers without a
// name.
type ConsumerList struct {
	Consumers []api.ConsumerSummary `json:"consumers"`
	Sources   []api.SourceSummary   `json:"sources"`
	Streams   []StreamNotes         `json:"streams,omitempty"`
	Errors    []StreamError         `json:"errors,omitempty"`
	Stale     bool                  `json:"stale,omitempty"` // streams may be missing, because there is no meta leader
	api.Disclosure
	flows.Verdict // of the whole account, if all its streams were asked about

	// HasAllFindings is set if the Verdict lacks no server and no client.
	HasAllFindings bool  `json:"-"`
	PermitError    error `json:"-"` // why Redacted is set, if that is known
}

// StreamNotes has the notes about a stream itself.
type StreamNotes struct {
	Stream string     `json:"stream"`
	Notes  []api.Note `json:"notes"`
}

// StreamError says why one of several streams could not be asked.
type StreamError struct {
	Stream string `json:"stream"`
	Error  string `json:"error"`
}

// IsHealthy reports whether nothing in the list needs attention. The diagnoses decide that only in the place of
// findings.
func (l *ConsumerList) IsHealthy() bool {
	if l.HasAllFindings || len(l.Findings) > 0 {
		return len(l.Findings) == 0
	}
	return !slices.ContainsFunc(l.Consumers, func(c api.ConsumerSummary) bool { return diagnosis.Fails(&c.Diagnosis) }) &&
		!slices.ContainsFunc(l.Sources, func(s api.SourceSummary) bool { return !s.IsWell() }) &&
		!slices.ContainsFunc(l.Streams, func(s StreamNotes) bool { return api.HasProblem(s.Notes) })
}

// HasUnknownCause reports whether a consumer cannot be judged yet.
func (l *ConsumerList) HasUnknownCause() bool {
	return slices.ContainsFunc(l.Consumers, func(c api.ConsumerSummary) bool { return c.Cause == api.CauseUnknown })
}

// Sort puts the unhealthy consumers and sources first.
func (l *ConsumerList) Sort() {
	order := api.Causes()
	compare := func(a, b api.Cause) int { return cmp.Compare(slices.Index(order, a), slices.Index(order, b)) }
	slices.SortFunc(l.Consumers, func(a, b api.ConsumerSummary) int {
		return cmp.Or(compare(a.Cause, b.Cause), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Consumer, b.Consumer))
	})
	slices.SortStableFunc(l.Sources, func(a, b api.SourceSummary) int { return compare(a.Cause, b.Cause) })
}
