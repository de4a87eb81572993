package finder

// This file follows a message to the others with its trace id. [I-20]

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// maxFollowedTraces limits the trace ids that a search follows, because it reads all streams again for each.
const maxFollowedTraces = 4

// traceID returns the trace id of m, or "".
func (m *Message) traceID() string {
	if c, ok := trace.ParseTraceparent(m.Traceparent); ok {
		return c.TraceID.String()
	}
	return m.TraceID
}

func (q *Query) followsTraces() bool {
	return q.TraceID == "" && (q.Seq != 0 || (q.ID != "" && q.Stream == ""))
}

// followTraces adds the messages and drops that have the trace id of what a search by id or sequence has found.
func (s *Search) followTraces(ctx context.Context, streams []string) {
	q, r := s.query, &s.result
	if !q.followsTraces() {
		return
	}
	for _, m := range s.sortedMessages() {
		r.TraceIDs = distinct.Append(r.TraceIDs, m.traceID())
	}
	for _, d := range r.Drops {
		r.TraceIDs = distinct.Append(r.TraceIDs, d.TraceID)
	}
	r.TraceIDs = slices.DeleteFunc(r.TraceIDs, func(id string) bool { return id == "" })
	if len(r.TraceIDs) == 0 {
		return
	}
	if q.Stream != "" {
		streams = s.listStreams(ctx)
	}
	if len(r.TraceIDs) > maxFollowedTraces {
		r.TraceIDs = r.TraceIDs[:maxFollowedTraces]
		s.addUnknown(Unknown{What: UnknownTraces, Err: fmt.Errorf("only %d are followed; narrow the search", maxFollowedTraces)})
	}
	s.isFollowing = true
	r.selectedID = drops.ShortID(q.ID)
	if found := s.sortedMessages(); q.ID == "" && len(found) > 0 {
		r.selectedID = drops.ShortID(found[0].ID)
	}
	for _, id := range r.TraceIDs {
		var g group.Group
		g.Go("find drops", func() { s.askForDrops(ctx, drops.Query{TraceID: id, Since: q.Since, Until: q.Until, Limit: q.Limit}) })
		group.ForEach("find", streams, maxOpenStreams, func(stream string) {
			covered, err := s.runSteps(ctx, stream, api.FindRequest{TraceID: id, Since: q.Since, Until: q.Until, Limit: q.Limit}, nil)
			if err != nil {
				s.addUnknown(Unknown{What: UnknownStream, Stream: stream, Err: err})
				return
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			r.More = r.More || !covered.Complete
		})
		g.Wait()
	}
	s.completeMessages(ctx)
}

// isRelated reports whether one of r.Drops was found only by its trace id.
func (r *Result) isRelated(d *drops.Entry) bool {
	m := r.MessageOf(d)
	return len(r.TraceIDs) > 0 && (d.ID == "" || d.ID != r.selectedID) && (m == nil || m.isRelated)
}

// MarshalJSON implements json.Marshaler. It keeps what the query has selected apart from what has its trace id.
func (r *Result) MarshalJSON() ([]byte, error) {
	type plain Result
	out := struct {
		plain
		RelatedMessages []*Message    `json:"related_messages,omitempty"`
		RelatedDrops    []drops.Entry `json:"related_drops,omitempty"`
	}{plain: plain(*r)}
	out.Messages, out.Drops = []*Message{}, []drops.Entry{}
	for _, m := range r.Messages {
		if m.isRelated {
			out.RelatedMessages = append(out.RelatedMessages, m)
		} else {
			out.Messages = append(out.Messages, m)
		}
	}
	for _, d := range r.Drops {
		if r.isRelated(&d) {
			out.RelatedDrops = append(out.RelatedDrops, d)
		} else {
			out.Drops = append(out.Drops, d)
		}
	}
	return json.Marshal(out)
}
