package finder

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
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
		hasOtherID := m.ID != "" && m.ID != s.query.ID && !m.Truncated
		if hasOtherID && len(ids) <= maxDropQueries && !slices.Contains(ids, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	if len(ids) > maxDropQueries {
		ids = ids[:maxDropQueries]
		s.addUnknown(Unknown{What: UnknownDrops, Err: fmt.Errorf("only the ids of the newest %d messages are looked up; narrow the search", maxDropQueries)})
	}
	forEach(ids, maxLongSteps, func(id string) {
		s.askForDrops(ctx, drops.Query{ID: id, Since: s.query.Since, Until: s.query.Until, Limit: s.query.Limit})
	})
	s.result.Drops = slices.DeleteFunc(s.result.Drops, s.isAboutOtherStream)
}

// findLateAcks asks for the records that take back the removals of settled messages. The message was gone when such a
// record was made, so only its sequence finds it.
func (s *Search) findLateAcks(ctx context.Context) {
	var queries []drops.Query
	for _, d := range s.result.Drops {
		c := s.result.MessageOf(&d).findConsumer(d.Consumer)
		isSettledRemoval := isRemovalByLimit(&d) && c != nil && c.State == api.StateSettled
		if s.query.Seq == 0 && isSettledRemoval && len(queries) < maxDropQueries {
			queries = append(queries, drops.Query{Stream: d.Stream, Seq: d.Seq, Since: d.Time, Limit: s.query.Limit})
		}
	}
	forEach(queries, maxLongSteps, func(q drops.Query) { s.askForDrops(ctx, q) })
}

// errImported is why the drops of another account's streams are not searched. [I-3]
var errImported = errors.New("the drops of the streams' account are shown only to its own users")

// checkAccount finds out whether the user's account is the one that has the streams and their drops. [I-1]
func (s *Search) checkAccount(ctx context.Context) {
	r := &s.result
	if r.IsImported && (len(r.Searched) > 0 || len(r.Unknown) == 0) {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errImported})
	}
	if s.query.Header != nil && len(r.Searched) == 0 { // no answer has named the account yet
		if answer, err := s.api.FindDrops(ctx, drops.Query{Limit: 1}); err == nil {
			r.Account, r.IsSystemAccount = answer.Account, answer.IsSystemAccount
		}
	}
}

// resolveGivenUp tells from the records how a settled message has ended, because the history outlasts a leader's term.
// r.Drops must have the newest first. [I-21]
func (r *Result) resolveGivenUp() {
	for _, d := range r.Drops {
		if d.Reason != drops.MaxDeliveries.String() {
			continue
		}
		c := r.MessageOf(&d).findConsumer(d.Consumer)
		if c == nil || c.State != api.StateSettled {
			continue
		}
		if c.Started != nil && !d.Time.After(*c.Started) {
			continue
		}
		switch {
		case d.IsLateAck():
			*c = api.ConsumerMessageState{Name: c.Name, State: api.StateAcknowledged, Detail: "late, after the consumer had given it up", Attempts: c.Attempts}
		case c.Started != nil:
			*c = api.ConsumerMessageState{
				Name: c.Name, State: api.StateMaxDeliveries, Time: new(d.Time), Attempts: c.Attempts,
				Detail: "according to the history, which has no later acknowledgement; the leader no longer knows",
			}
		}
	}
}

// resolveRemovals is like resolveGivenUp, for the messages that a limit has removed. It also removes the drops of those
// that were acknowledged afterwards. A record of several messages stays, unless the search is for one. [I-33]
func (r *Result) resolveRemovals(q *Query) {
	isForOne := q.Seq != 0 || q.ID != "" || q.TraceID != ""
	kept := r.Drops[:0]
	for _, d := range r.Drops {
		c := r.MessageOf(&d).findConsumer(d.Consumer)
		if c == nil || !isRemovalByLimit(&d) {
			kept = append(kept, d)
			continue
		}
		concernsOneMessage := isForOne || d.Messages <= 1
		switch {
		case c.State == api.StateSettled && d.IsLateAck():
			*c = api.ConsumerMessageState{Name: c.Name, State: api.StateAcknowledged, Detail: "after the stream had removed it", Attempts: c.Attempts}
		case c.State == api.StateSettled:
			c.Detail = "it may have been delivered and handled, so check that before publishing it again"
		case c.State == api.StateAcknowledged && !c.Implied && concernsOneMessage:
			continue
		}
		kept = append(kept, d)
	}
	r.Drops = kept
}

// removeLateAcks removes the records of late acknowledgements, which are no drops, and for each the drop that it takes
// back. It counts them, because a user who may not read the message is not told their consumers. r.Drops must have the
// newest first. [I-21]
func (r *Result) removeLateAcks() {
	type delivery struct {
		position
		consumer string
	}
	lateAcks, kept := make(map[delivery]int), r.Drops[:0]
	for _, d := range r.Drops {
		if d.IsLateAck() && isRemovalByLimit(&d) {
			continue // see resolveRemovals
		}
		switch key := (delivery{position{d.Stream, d.Seq}, d.Consumer}); {
		case d.IsLateAck():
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
	return s.query.Seq != 0 && !facts.isMeantBy(&d)
}

func (s *Search) askForDrops(ctx context.Context, q drops.Query) {
	answer, err := s.api.FindDrops(ctx, q)
	if err != nil {
		s.addUnknown(Unknown{What: UnknownDrops, Err: err})
		return
	}
	for _, gap := range answer.Missing {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errors.New(gap.Describe())})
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
		isOriginal := !isDuplicate(&d) || (s.query.ID != "" && known[at].Seq == 0)
		isBestRecord := isOriginal && (!isSentByConsumer(&d) || known[at].Seq == 0)
		if d.Seq != 0 && facts.isMeantBy(&d) && isBestRecord {
			known[at] = d
		}
	}
	var missing []position
	for at := range known {
		if s.found[at] == nil && s.query.Seq == 0 {
			missing = append(missing, at)
		}
	}
	forEach(missing, maxLongSteps, func(at position) {
		isRemoved := func(m *Message) bool { return m.State == api.MessageRemoved }
		if _, err := s.runSteps(ctx, at.stream, api.FindRequest{Seq: at.seq}, isRemoved); err != nil {
			s.addUnknown(Unknown{What: UnknownStream, Stream: at.stream, Err: err})
		}
	})
	for at, d := range known {
		if m := s.found[at]; m != nil && m.State == api.MessageRemoved && !m.Redacted {
			if m.ID == "" {
				m.ID = d.ID
			}
			if m.Subject == "" && !isDuplicate(&d) && !isSentByConsumer(&d) {
				m.Subject = d.Subject
			}
			if isRemovalByLimit(&d) && len(d.Subject) < drops.MaxSubjectBytes && subject.ValidLiteral(d.Subject) {
				m.recordedSubject = d.Subject
			}
		}
	}
}

// resolveUncertainStates decides for each consumer that may have lost m whether it has, if a drop has recorded the
// subject.
func (m *Message) resolveUncertainStates() {
	subj := m.recordedSubject
	for i := range m.Consumers {
		c := &m.Consumers[i]
		if subj == "" || !c.Uncertain || len(c.Filters) == 0 {
			continue
		}
		if slices.ContainsFunc(c.Filters, func(f string) bool { return subject.Matches(subj, f) }) {
			*c = api.ConsumerMessageState{Name: c.Name, State: c.State, Missed: true, Detail: "it was removed before it was delivered"}
		} else {
			*c = api.ConsumerMessageState{Name: c.Name, State: api.StateFiltered, Filters: c.Filters}
		}
	}
}

func isRemovalByLimit(d *drops.Entry) bool {
	return d.Seq != 0 && (d.Reason == drops.StreamLimits.String() || d.Reason == drops.Expired.String())
}

func isDuplicate(d *drops.Entry) bool { return d.Reason == drops.Duplicate.String() }

// IsDelivery reports whether a drop is that of a consumer's delivery on its way to a client. Its subject is then the
// client's inbox or the deliver subject.
func IsDelivery(d *drops.Entry) bool {
	return isSentByConsumer(d) && !d.IsAskedForAgain() && d.Reason != drops.MaxDeliveries.String()
}

func isSentByConsumer(d *drops.Entry) bool {
	return d.Consumer != "" && (d.To == nil || d.To.Kind != "Stream")
}
