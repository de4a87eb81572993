package finder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxDropQueries limits the ids for which the drops are looked up after a search, because each query goes to all
// servers.
const maxDropQueries = 20

// findDrops asks for the drops that the query selects. Records have no headers but the two ids. [I-23]
func (s *Search) findDrops(ctx context.Context) {
	q := s.query
	ask := drops.Query{ID: q.ID, TraceID: q.TraceID, Subject: q.Subject, Since: q.Since, Until: q.Until, Limit: q.Limit}
	if q.Seq != 0 {
		ask.Stream, ask.Seq = q.Stream, q.Seq
	}
	if q.Header == nil {
		s.askForDrops(ctx, ask)
	}
}

// findDropsOfMessages asks for the drops with the ids of the found messages, unless findDrops has done so.
func (s *Search) findDropsOfMessages(ctx context.Context) {
	var ids []string
	for _, m := range s.result.Messages {
		if m.ID != "" && m.ID != s.query.ID && !m.Truncated && len(ids) <= maxDropQueries {
			ids = distinct.Append(ids, m.ID)
		}
	}
	if len(ids) > maxDropQueries {
		ids = ids[:maxDropQueries]
		s.addUnknown(Unknown{What: UnknownDrops, Err: fmt.Errorf("only the ids of the newest %d messages are looked up; narrow the search", maxDropQueries)})
	}
	group.ForEach("find", ids, maxLongSteps, func(id string) {
		s.askForDrops(ctx, drops.Query{ID: id, Since: s.query.Since, Until: s.query.Until, Limit: s.query.Limit})
	})
}

// findLateAcks asks for the records that take back the removals of settled messages. The message was gone when such a
// record was made, so only its sequence finds it.
func (s *Search) findLateAcks(ctx context.Context) {
	var queries []drops.Query
	for _, d := range s.result.Drops {
		c := s.result.findConsumerOf(&d)
		isSettledRemoval := d.IsRemoval() && c != nil && c.State == api.StateSettled
		if (s.query.Seq == 0 || s.isFollowing) && isSettledRemoval && len(queries) < maxDropQueries {
			queries = append(queries, drops.Query{Stream: d.Stream, Seq: d.Seq, Since: d.Time, Limit: s.query.Limit})
		}
	}
	group.ForEach("find", queries, maxLongSteps, func(q drops.Query) { s.askForDrops(ctx, q) })
}

// errImported is why the drops of another account's streams are not searched. [I-3]
var errImported = errors.New("the drops of the streams' account are shown only to its own users")

// errDropsRestricted does not depend on whether there is such a drop. [I-3]
var errDropsRestricted = errors.New("the permissions of the user or of a link may hide drops with the same trace id")

// checkAccount finds out whether the user's account is the one that has the streams and their drops. [I-1]
func (s *Search) checkAccount(ctx context.Context) {
	r := &s.result
	if r.IsImported && (len(r.Searched) > 0 || len(r.Unknown) == 0) {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errImported})
	}
	if r.DropsRestricted && !r.IsEmpty() && (len(r.TraceIDs) > 0 || s.query.TraceID != "") {
		s.addUnknown(Unknown{What: UnknownTraces, Err: errDropsRestricted})
	}
	if s.query.Header != nil && len(r.Searched) == 0 { // no answer has named the account yet
		if answer, err := s.api.FindDrops(ctx, drops.Query{Limit: 1}); err == nil {
			r.Account, r.IsSystemAccount = answer.Account, answer.IsSystemAccount
		}
	}
}

// applyDrops corrects the states of the consumers by the records. It also removes the drops of the messages that were
// acknowledged after their removal. A record of several messages stays, unless the search is for one.
// r.Drops must have the newest first. [I-21] [I-33]
func (r *Result) applyDrops(q *Query) {
	for _, d := range r.Drops {
		if c := r.findConsumerOf(&d); c != nil {
			outcome.ResolveSettled(c, &d)
		}
	}
	isForOne := q.Seq != 0 || q.ID != "" || q.TraceID != ""
	r.Drops = slices.DeleteFunc(r.Drops, func(d drops.Entry) bool {
		c := r.findConsumerOf(&d)
		isAcknowledged := c != nil && c.State == api.StateAcknowledged && !c.Implied
		m := r.MessageOf(&d)
		isUndone := d.Reason == drops.Removed.String() && m != nil && m.Removal == nil // the record precedes the commit
		return d.IsRemoval() && (isUndone || d.IsLateAck || (isAcknowledged && (isForOne || d.Messages <= 1)))
	})
}

// removeLateAcks removes the records of late acknowledgements, which are no drops, and for each the drop that it takes
// back. It counts them, because a user who may not read the message is not told their consumers. r.Drops must have the
// newest first. [I-21]
func (r *Result) removeLateAcks() {
	type delivery struct {
		position
		domain, consumer string
	}
	lateAcks, kept := make(map[delivery]int), r.Drops[:0]
	for _, d := range r.Drops {
		isMark := d.FiredSeq != 0 || d.Reason == drops.ConsumerDeleted.String()
		if d.Reason == drops.Retried.String() || (isMark && r.MessageOf(&d) != nil) {
			continue // the message says so
		}
		switch key := (delivery{position{d.Stream, d.Seq}, d.Domain, d.Consumer}); {
		case d.IsLateAck:
			lateAcks[key]++
		case d.Reason == drops.MaxDeliveries.String() && lateAcks[key] > 0:
			lateAcks[key]--
		default:
			kept = append(kept, d)
		}
	}
	r.Drops = kept
}

// isAboutOtherStream reports whether a drop concerns a stream that the query excludes, or another stream of the same
// name. A message that has reached no stream is never excluded.
func (s *Search) isAboutOtherStream(d drops.Entry) bool {
	if d.Stream == "" || s.query.Stream == "" {
		return false
	}
	facts := s.streams[d.Stream]
	if facts == nil {
		return d.Stream != s.query.Stream
	}
	if m := s.found[position{d.Stream, d.Seq}]; m != nil && m.contradicts(&d) {
		return true
	}
	return facts.isInOtherDomain(&d) || (s.query.Seq != 0 && !facts.isMeantBy(&d))
}

// sendDropQuery returns nil if there is no answer.
func (s *Search) sendDropQuery(ctx context.Context, q drops.Query) *drops.Answer {
	answer, err := s.api.FindDrops(ctx, q)
	if err != nil {
		s.addUnknown(Unknown{What: UnknownDrops, Err: err})
		return nil
	}
	for _, gap := range answer.Missing {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errors.New(gap.Describe())})
	}
	return answer
}

func (s *Search) askForDrops(ctx context.Context, q drops.Query) {
	answer := s.sendDropQuery(ctx, q)
	if answer == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.result
	earlier := r.Drops
	for _, d := range answer.Drops {
		if !slices.ContainsFunc(earlier, func(e drops.Entry) bool { return isSameDrop(&d, &e) }) {
			r.Drops = append(r.Drops, d)
		}
	}
	r.DropsSearched = answer.Searched
	r.MoreDrops = r.MoreDrops || answer.More
	r.DropsRestricted = r.DropsRestricted || answer.Restricted
	r.Account = answer.Account
	r.IsSystemAccount = answer.IsSystemAccount
	r.hasSearchedDrops = true
}

func isSameDrop(a, b *drops.Entry) bool {
	return a.Time.Equal(b.Time) && a.Server == b.Server && a.Reason == b.Reason && a.ID == b.ID && a.Seq == b.Seq && a.Consumer == b.Consumer
}

// findRemovedByDrops adds the removed messages whose sequence a drop has recorded, and tells the others their subject
// and id.
func (s *Search) findRemovedByDrops(ctx context.Context) {
	known := make(map[position]drops.Entry)
	for _, d := range s.result.Drops {
		at, facts := position{d.Stream, d.Seq}, s.streams[d.Stream]
		// A duplicate shares only its id with the original.
		isOriginal := !d.IsDuplicate() || ((s.query.ID != "" || !d.IsOtherMessage()) && s.selectsByIDs() && known[at].Seq == 0)
		isBestRecord := isOriginal && (!d.IsSentByConsumer() || known[at].Seq == 0)
		isContradicted := s.found[at] != nil && s.found[at].contradicts(&d)
		if d.Seq != 0 && facts.isMeantBy(&d) && isBestRecord && !isContradicted {
			known[at] = d
		}
	}
	s.addOriginals(known)
	var missing []position
	for at := range known {
		if s.found[at] == nil && (s.query.Seq == 0 || s.isFollowing) {
			missing = append(missing, at)
		}
	}
	group.ForEach("find", missing, maxLongSteps, func(at position) {
		// The original of a retry does its work, although it may have another trace id.
		d := known[at]
		isWanted := func(m *Message) bool {
			return m.State == api.MessageRemoved || (d.IsDuplicate() && d.ID != drops.ShortID(s.query.ID))
		}
		if _, err := s.runSteps(ctx, at.stream, api.FindRequest{Seq: at.seq}, isWanted); err != nil {
			s.addUnknown(Unknown{What: UnknownStream, Stream: at.stream, Err: err})
		}
	})
	for at, d := range known {
		if m := s.found[at]; m != nil && d.Reason == drops.StreamNoInterest.String() {
			m.WasUnwanted = true
		}
		if m := s.found[at]; m != nil && m.State == api.MessageRemoved && !m.Redacted {
			if m.ID == "" {
				m.ID = d.ID
			}
			if m.Traceparent == "" && !d.IsDuplicate() {
				m.TraceID = cmp.Or(m.TraceID, d.TraceID)
			}
			if m.Subject == "" && !d.IsDuplicate() && !d.IsSentByConsumer() {
				m.Subject = d.Subject
			}
			if d.FiredSeq != 0 && m.FiredSeq == 0 { // the history outlasts the stream's memory
				m.Removal = &api.Removal{RemovedBy: api.RemovedByFiring, RemovedAt: d.Time, FiredSeq: d.FiredSeq}
			}
			if d.IsRemoval() && d.RemovedBy != "" && m.RemovedBy == api.RemovedByUnknown {
				m.Removal = &api.Removal{RemovedBy: d.RemovedBy, RemovedAt: d.Time}
			}
			if d.IsRemoval() && len(d.Subject) < drops.MaxSubjectBytes && subject.ValidLiteral(d.Subject) {
				m.recordedSubject = d.Subject
			}
		}
	}
}

// followSchedules adds the messages that the found schedules have produced.
func (s *Search) followSchedules(ctx context.Context) {
	fired := slices.DeleteFunc(s.sortedMessages(), func(m *Message) bool { return !m.HasFired() || m.FiredSeq == 0 })
	group.ForEach("find", fired, maxLongSteps, func(m *Message) {
		if _, err := s.runSteps(ctx, m.Stream, api.FindRequest{Seq: m.FiredSeq}, nil); err != nil {
			s.addUnknown(Unknown{What: UnknownStream, Stream: m.Stream, Err: err})
		}
	})
	for _, m := range fired {
		if produced := s.found[position{m.Stream, m.FiredSeq}]; produced != nil {
			produced.firedBy, m.hasEffect = m, true
		}
	}
}

// selectsByIDs reports whether the search is for a message id or a trace id.
func (s *Search) selectsByIDs() bool {
	return s.query.ID != "" || s.query.TraceID != "" || s.isFollowing
}

// addOriginals adds the positions of the originals of the found copies, if their streams were searched. A removed
// original has no id, and the work of its copy says nothing about its own.
func (s *Search) addOriginals(known map[position]drops.Entry) {
	if !s.selectsByIDs() {
		return
	}
	for _, m := range s.found {
		o := cmp.Or(m.CopyOf, m.RepublishOf)
		if o == nil || o.External {
			continue
		}
		at, facts := position{o.Stream, o.Seq}, s.streams[o.Stream]
		isSameStream := facts != nil && !m.Time.Before(facts.created) && (o.StreamID == "" || o.StreamID == facts.id)
		if _, isKnown := known[at]; isSameStream && !isKnown {
			known[at] = drops.Entry{Record: drops.Record{ID: m.ID}}
		}
	}
}
