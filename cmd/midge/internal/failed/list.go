// Package failed is the client's side of midge failed and midge retry. [I-93]
package failed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// selectionPage is the number of messages to ask for at a time if only some of them are wanted.
const selectionPage = 5000

// ErrNoPermit means that the user may not read the messages, which the query needs.
var ErrNoPermit = errors.New("the user may not read the stream's messages")

// Query selects the failed messages of a consumer that match all of its fields that are set.
type Query struct {
	Stream, Consumer string
	Seqs             []api.SeqRange // sorted
	Subject          string         // may have wildcards
	Since, Until     time.Time      // of the storing
	Limit            int
	ShowsMessages    bool
}

func (q *Query) needsMessage() bool { return q.Subject != "" || !q.Since.IsZero() || !q.Until.IsZero() }

func (q *Query) isSelective() bool { return q.needsMessage() || len(q.Seqs) > 0 }

// findBounds returns the lowest and the highest sequence that q may select.
func (q *Query) findBounds() (first, last uint64) {
	if len(q.Seqs) == 0 {
		return 1, math.MaxUint64
	}
	return q.Seqs[0][0], q.Seqs[len(q.Seqs)-1][1]
}

func (q *Query) hasSeq(seq uint64) bool {
	return len(q.Seqs) == 0 || slices.ContainsFunc(q.Seqs, func(r api.SeqRange) bool { return r[0] <= seq && seq <= r[1] })
}

func (q *Query) matchesMessage(m *api.FailedMessage) bool {
	isInPeriod := !m.Time.Before(q.Since) && (q.Until.IsZero() || !m.Time.After(q.Until))
	return isInPeriod && (q.Subject == "" || subject.Matches(m.Subject, q.Subject))
}

// List is the answer to a Query. Its JSON is the output of midge failed --json.
type List struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	// The counts are those of the selected messages, whatever the limit.
	api.FailedCounts
	Failed []Message `json:"failed"`
	// Unselectable counts the messages that may match the query, but whose subject and time are gone.
	Unselectable uint64 `json:"unselectable,omitempty"`
	UnknownUpTo  uint64 `json:"unknown_up_to,omitempty"` // see api.FailedResponse
	Redacted     bool   `json:"redacted,omitempty"`

	isSelection bool
}

// Message is a failed message. It has its headers and payload only if the query shows them.
type Message struct {
	api.FailedMessage
	Header  []byte `json:"hdrs,omitempty"`
	Payload []byte `json:"data,omitempty"`
}

// Find answers a query. It calls progress with the numbers of the messages that it has seen, and of all.
func Find(ctx context.Context, c *jsclient.Client, q *Query, progress func(seen, all uint64)) (*List, error) {
	l := &List{Stream: q.Stream, Consumer: q.Consumer, Failed: []Message{}, isSelection: q.isSelective()}
	pageSize, seen := max(q.Limit, 1), uint64(0)
	first, last := q.findBounds()
	if q.isSelective() {
		pageSize = int(min(last-first+1, selectionPage))
	}
	for page, err := range c.ListFailed(ctx, q.Stream, q.Consumer, first, pageSize) {
		if err != nil {
			return nil, err
		}
		if page.Redacted && (q.Subject != "" || q.ShowsMessages) {
			return nil, ErrNoPermit
		}
		l.UnknownUpTo, l.Redacted = max(l.UnknownUpTo, page.UnknownUpTo), l.Redacted || page.Redacted
		l.Unlisted, l.IsPartial = page.Unlisted, page.IsPartial
		for i := range page.Failed {
			l.add(q, &page.Failed[i])
		}
		seen += uint64(len(page.Failed))
		progress(seen, page.Total)
		if !q.isSelective() && page.Next != 0 && len(l.Failed) == q.Limit {
			l.FailedCounts = page.FailedCounts
			return l, l.addMessages(ctx, c, q, progress)
		}
		if page.Next > last {
			break
		}
	}
	if q.isSelective() {
		l.Unselectable, l.Unlisted = l.Unselectable+l.Unlisted, 0
	}
	l.Total += l.Unlisted
	return l, l.addMessages(ctx, c, q, progress)
}

func (l *List) add(q *Query, m *api.FailedMessage) {
	switch {
	case !q.hasSeq(m.Seq):
		return
	case q.needsMessage() && (!m.Stored || m.Truncated):
		l.Unselectable++
		return
	case !q.matchesMessage(m):
		return
	case m.Cause == api.StateTerminated:
		l.Terminated++
	default:
		l.MaxDeliveries++
	}
	l.Total++
	if m.Retrying {
		l.Retrying++
	}
	if len(l.Failed) < q.Limit {
		l.Failed = append(l.Failed, Message{FailedMessage: *m})
	}
}

func (l *List) addMessages(ctx context.Context, c *jsclient.Client, q *Query, progress func(seen, all uint64)) error {
	for i := 0; i < len(l.Failed) && q.ShowsMessages; i++ {
		m := &l.Failed[i]
		if !m.Stored {
			continue
		}
		switch stored, err := c.GetMessage(ctx, q.Stream, m.Seq); {
		case errors.Is(err, api.ErrNoMessageFound):
			m.Stored = false
		case err != nil:
			return fmt.Errorf("get message %d: %w", m.Seq, err)
		default:
			m.Header, m.Payload = stored.Header, stored.Data
		}
		progress(uint64(i+1), uint64(len(l.Failed)))
	}
	return nil
}

// Overview counts the failed messages of many consumers. Its JSON is the output of midge failed --json.
type Overview struct {
	Total     uint64           `json:"total"`
	Consumers []ConsumerCounts `json:"consumers"` // those that have any
	// Unknown says which streams and consumers could not be counted, and why.
	Unknown []string `json:"unknown,omitempty"`
	// Partial names the consumers for which api.FailedCounts.IsPartial is set.
	Partial []string `json:"partial,omitempty"`

	numCounted int
}

// ConsumerCounts counts the failed messages of a consumer.
type ConsumerCounts struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	api.FailedCounts
}

// Count returns the overview of one stream or, if that is empty, of all.
func Count(ctx context.Context, c *jsclient.Client, stream string) (*Overview, error) {
	o, names := &Overview{Consumers: []ConsumerCounts{}}, []string{stream}
	if stream == "" {
		all, isStale, err := c.ListStreamNames(ctx)
		if err != nil {
			return nil, err
		}
		names = all
		if isStale {
			o.Unknown = append(o.Unknown, "the list of streams may be incomplete, because the cluster has no meta leader")
		}
	}
	list, err := c.ExplainStreams(ctx, names)
	if err != nil {
		return nil, err
	}
	for _, e := range list.Errors {
		o.Unknown = append(o.Unknown, e.Stream+": "+e.Error)
	}
	for _, s := range list.Consumers {
		if s.Failed != nil && s.Failed.IsPartial {
			o.Partial = append(o.Partial, s.Stream+" > "+s.Consumer)
		}
		switch {
		case s.Consumer == "":
			o.Unknown = append(o.Unknown, s.Stream+" has no leader")
		case s.Failed == nil:
			o.Unknown = append(o.Unknown, s.Stream+" > "+s.Consumer+" is offline, or its server keeps no list")
		case s.Failed.Total > 0:
			o.Total += s.Failed.Total
			o.Consumers = append(o.Consumers, ConsumerCounts{s.Stream, s.Consumer, *s.Failed})
		default:
			o.numCounted++
		}
	}
	slices.SortFunc(o.Consumers, func(a, b ConsumerCounts) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Consumer, b.Consumer))
	})
	return o, nil
}
