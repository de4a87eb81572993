package finder

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// maxClockSkew is by how much a copy may seem older than its original, because another server has stored it.
	maxClockSkew = 10 * time.Minute
	// maxSeqsPerRequest keeps a request for copies within a max_payload of a kilobyte.
	maxSeqsPerRequest = 32
)

// copySearch asks one stream for its copies of some messages of another.
type copySearch struct {
	stream    string
	originals []*Message
}

// followCopies adds the copies of the found messages in mirrors and sourcing streams, and the copies of those. [I-21]
func (s *Search) followCopies(ctx context.Context) {
	followed := make(map[*Message]bool)
	for _, m := range s.found {
		if s.isFollowing && !m.isRelated {
			followed[m] = true
		}
	}
	for len(followed) < len(s.found) {
		byStream := make(map[string][]*Message)
		for _, m := range s.found {
			if !followed[m] {
				followed[m], byStream[m.Stream] = true, append(byStream[m.Stream], m)
			}
		}
		group.ForEach("find", s.planCopySearches(ctx, byStream), maxOpenStreams, func(c copySearch) { s.findCopies(ctx, c) })
	}
}

// planCopySearches leaves out the copies that the search has already come across.
func (s *Search) planCopySearches(ctx context.Context, byStream map[string][]*Message) (plan []copySearch) {
	copiedTo := make(map[*Message][]string)
	for _, m := range s.found {
		if original := s.originalOf(m); original != nil {
			copiedTo[original] = append(copiedTo[original], m.Stream)
		}
	}
	for origin, messages := range byStream {
		streams := s.streams[origin].copiedTo
		if s.streams[origin].moreCopies {
			all, err := s.api.StreamNames(ctx)
			if err != nil {
				s.addUnknown(Unknown{What: UnknownCopies, Stream: origin, Err: err})
			} else {
				streams = all
			}
		}
		for _, stream := range streams {
			missing := slices.DeleteFunc(slices.Clone(messages), func(m *Message) bool { return slices.Contains(copiedTo[m], stream) })
			for part := range slices.Chunk(missing, maxSeqsPerRequest) {
				plan = append(plan, copySearch{stream, part})
			}
		}
	}
	return plan
}

func (s *Search) findCopies(ctx context.Context, c copySearch) {
	origin := c.originals[0].Stream
	s.mu.Lock()
	facts := *s.streams[origin]
	s.mu.Unlock()
	q := api.FindRequest{CopiesOf: &api.FindOrigin{Stream: origin, StreamID: facts.id}}
	oldest := slices.MinFunc(c.originals, func(a, b *Message) int { return a.Time.Compare(b.Time) }).Time
	if !oldest.IsZero() {
		q.Since = oldest.Add(-maxClockSkew)
	}
	for _, m := range c.originals {
		q.CopiesOf.Seqs = append(q.CopiesOf.Seqs, m.Seq)
	}
	_, err := s.runSteps(ctx, c.stream, q, func(m *Message) bool {
		// A mirror also has a gap for each message that its filter has left out.
		mayBeGap := m.State == api.MessageRemoved && m.RemovedBy == api.RemovedByUnknown
		return !mayBeGap && s.originalOf(m) != nil
	})
	if err != nil {
		s.addUnknown(Unknown{What: UnknownCopies, Stream: c.stream, Err: err})
	}
}

// originalOf returns the found message of which m is a copy, or nil.
func (s *Search) originalOf(m *Message) *Message {
	if m.CopyOf == nil || m.CopyOf.External {
		return nil
	}
	original := s.found[position{m.CopyOf.Stream, m.CopyOf.Seq}]
	if original == nil || original == m {
		return nil
	}
	if s.isCopyFromEarlierStream(m, original) {
		return nil
	}
	return original
}

// isCopyFromEarlierStream reports whether m was copied from a stream that had the name of original's stream before.
func (s *Search) isCopyFromEarlierStream(m, original *Message) bool {
	origin := s.streams[original.Stream]
	switch {
	case !m.CopyOf.Mirror:
		return m.CopyOf.StreamID != "" && m.CopyOf.StreamID != origin.id
	case m.Time.IsZero():
		return false
	case m.State == api.MessageStored && original.State == api.MessageStored && !original.Damaged:
		return !m.Time.Equal(original.Time)
	}
	return m.Time.Before(origin.created)
}

// groupByOriginal returns the found messages that are no copy of another, the newest first, and the copies of each
// message.
func (s *Search) groupByOriginal() (originals []*Message, copies map[*Message][]*Message) {
	copies = make(map[*Message][]*Message)
	for _, m := range slices.SortedFunc(maps.Values(s.found), compareNewestFirst) {
		original := s.originalOf(m)
		// Headers can be forged, so the chain of originals may be a circle.
		root := original
		for i := 0; root != nil && root != m && i < len(s.found); i++ {
			root = s.originalOf(root)
		}
		if original == nil || root == m {
			originals = append(originals, m)
		} else {
			copies[original] = append(copies[original], m)
		}
	}
	return originals, copies
}

// compareNewestFirst puts the selected messages before the related ones.
func compareNewestFirst(a, b *Message) int {
	switch {
	case a.isRelated == b.isRelated:
	case a.isRelated:
		return 1
	default:
		return -1
	}
	return cmp.Or(b.knownTime().Compare(a.knownTime()), cmp.Compare(a.Stream, b.Stream), cmp.Compare(b.Seq, a.Seq))
}

// applyLimit forgets the oldest messages beyond the limit, with their copies.
func (s *Search) applyLimit() {
	originals, copies := s.groupByOriginal()
	if len(originals) <= s.query.Limit {
		return
	}
	s.result.More = true
	for _, m := range appendWithCopies(nil, originals[s.query.Limit:], copies) {
		delete(s.found, position{m.Stream, m.Seq})
	}
}

// sortedMessages returns the found messages, the newest first, each followed by its copies.
func (s *Search) sortedMessages() []*Message {
	originals, copies := s.groupByOriginal()
	return appendWithCopies([]*Message{}, originals, copies)
}

func appendWithCopies(list, messages []*Message, copies map[*Message][]*Message) []*Message {
	for _, m := range messages {
		list = appendWithCopies(append(list, m), copies[m], copies)
	}
	return list
}

var errRepublished = errors.New("another stream may store what it republishes; search all streams by id or trace id")

// checkRepublished adds an Unknown if the search may have missed a republished copy. That has the headers of its
// original, but another subject and sequence.
func (s *Search) checkRepublished() {
	q := s.query
	if q.Stream == "" && q.Subject == "" && (q.ID != "" || q.TraceID != "" || q.Header != nil) {
		return
	}
	for _, m := range s.result.Messages {
		if m.facts != nil && m.facts.republishes && !slices.Contains(s.result.TraceIDs, m.traceID()) {
			s.addUnknown(Unknown{What: UnknownRepublished, Stream: m.Stream, Err: errRepublished})
		}
	}
}
