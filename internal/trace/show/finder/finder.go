// Package finder finds out what became of a message. It is the client's side of midge find: it searches the streams of
// an account step by step, follows the copies in mirrors and sources, adds the records of drops, and puts the result
// into words. [I-20] [I-21] [I-23]
package finder

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// DefaultLimit is the number of messages at which a search ends, unless Query.Limit is set.
	DefaultLimit = 100
	// maxOpenStreams is the number of streams that are searched at once. It is high because the error of an offline
	// stream takes a while.
	maxOpenStreams = 128
	// maxLongSteps limits the pending requests that continue a search. A server runs a client's requests in order, so
	// more of these long ones would make the last time out.
	maxLongSteps = 4
)

// API sends the requests of a search as one user. It must be safe for concurrent use.
type API interface {
	// StreamNames returns the names of the account's streams, also of those that are offline. With an error, it may
	// return some.
	StreamNames(ctx context.Context) ([]string, error)
	// Find sends one step of a search to a stream, with a permit if the user gets one.
	Find(ctx context.Context, stream string, q api.FindRequest) (*api.FindResponse, error)
	// FindDrops searches the account's dropped messages.
	FindDrops(ctx context.Context, q drops.Query) (*drops.Answer, error)

	// ExplainConsumer and ExplainStream send the requests of midge explain.
	ExplainConsumer(ctx context.Context, stream, consumer string) (*api.ConsumerExplanation, error)
	ExplainStream(ctx context.Context, stream string) (*api.StreamExplainResponse, error)
	// StreamInfo returns the info of one stream, and ListStreams as many of the account's as it can get.
	StreamInfo(ctx context.Context, stream string) (*api.StreamInfoResponse, error)
	ListStreams(ctx context.Context) (streams []*api.StreamInfo, isComplete bool)
}

// ErrNoJetStream is what the error of API.StreamNames wraps if the account is known to have no streams.
var ErrNoJetStream = errors.New("JetStream is not available to the account")

// ErrNoPermit means that a stream was not searched, because a match would reveal a subject or header. [I-3]
var ErrNoPermit = errors.New("the user may not read its messages with STREAM.MSG.GET, and a match would reveal their subjects or headers")

// Query selects the messages that match all of its fields that are set.
type Query struct {
	ID, TraceID string
	Header      *api.FindHeader
	Stream      string
	Seq         uint64 // needs Stream
	Subject     string // may have wildcards
	Since       time.Time
	Until       time.Time
	// Limit is the largest number of messages to list, not counting the copies that are found through them.
	Limit int
	// IsImported is set if the API is known to be that of another account.
	IsImported bool
}

// Progress is the state of a running search.
type Progress struct {
	Streams, StreamsDone int
	Messages             uint64 // how many the servers have read
	Matches              int
	BackTo               time.Time // of the oldest message read

	now time.Time // by the clock of that message's stream
}

// Search is one search.
type Search struct {
	// Immutable after construction.
	api       API
	query     Query
	longSteps chan struct{} // a semaphore

	mu       sync.Mutex // guards the fields below while requests are pending
	progress Progress
	streams  map[string]*streamFacts // those that have responded
	found    map[position]*Message
	result   Result

	isFollowing bool // what is found from here on has only the trace id of a selected message
}

// position identifies a message.
type position struct {
	stream string
	seq    uint64
}

// streamFacts is what a stream has said about itself.
type streamFacts struct {
	id           string
	created      time.Time
	now          time.Time // of its first response, by its clock
	domain       string
	copiedTo     []string
	moreCopies   bool
	republishes  bool
	isWorkQueue  bool
	isReplicated bool
	removesAcked bool              // it is a work queue or an interest stream
	memorySince  time.Time         // a memory stream may have lost earlier messages and records; zero for file storage
	removedUpTo  time.Time         // as in api.FindResponse
	config       *api.StreamConfig // nil unless readConfigs has got it
}

// isMeantBy reports whether a drop that names the stream is not about one in another domain, or about an earlier one.
func (f *streamFacts) isMeantBy(d *drops.Entry) bool {
	return f != nil && !d.Time.Before(f.created) && !f.isInOtherDomain(d)
}

// isInOtherDomain reports whether the stream that a drop names is known to be in another domain. f may be nil.
func (f *streamFacts) isInOtherDomain(d *drops.Entry) bool {
	if f == nil || d.Domain == f.domain {
		return false
	}
	return d.Domain != "" || d.IsMadeByStream()
}

// New returns a search that has not begun.
func New(a API, q Query) *Search {
	if q.Limit <= 0 {
		q.Limit = DefaultLimit
	}
	if h := q.Header; h != nil && h.Name == "Nats-Msg-Id" && q.ID == "" && h.Value != "" {
		q.ID, q.Header = h.Value, nil // only ids lead to drops and to removed messages
	}
	streams := make(map[string]*streamFacts)
	return &Search{
		api: a, query: q, longSteps: make(chan struct{}, maxLongSteps),
		streams: streams, found: make(map[position]*Message),
		result: Result{Messages: []*Message{}, Drops: []drops.Entry{}, Searched: []Coverage{}, IsImported: q.IsImported, streams: streams},
	}
}

// Progress returns the state of the search. Any goroutine may call it.
func (s *Search) Progress() Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.progress
}

// Run runs the search. What it could not search is in Result.Unknown, also if ctx ends early.
func (s *Search) Run(ctx context.Context) *Result {
	var g group.Group
	g.Go("find drops", func() { s.findDrops(ctx) })
	streams := []string{s.query.Stream}
	if s.query.Stream == "" {
		streams = s.listStreams(ctx)
	}
	s.mu.Lock()
	s.progress.Streams = len(streams)
	s.mu.Unlock()
	group.ForEach("find", streams, maxOpenStreams, func(stream string) { s.searchStream(ctx, stream) })
	g.Wait()
	s.completeMessages(ctx)
	s.result.Drops = slices.DeleteFunc(s.result.Drops, s.isAboutOtherStream)
	s.followTraces(ctx, streams)
	s.result.Messages = s.sortedMessages()
	group.ForEach("find", s.result.Messages, maxLongSteps, func(m *Message) {
		s.readMoreConsumers(ctx, m)
		m.ResolveUncertainStates(m.recordedSubject)
	})
	g.Go("find backlogs", func() { s.findBacklogs(ctx) })
	s.findDropsOfMessages(ctx)
	g.Wait()
	if len(s.result.TraceIDs) == 0 {
		s.result.Drops = slices.DeleteFunc(s.result.Drops, s.isAboutOtherStream)
	}
	s.checkTraces(ctx)
	s.checkRepublished()
	s.findLateAcks(ctx)
	s.readConfigsForRetries(ctx)
	s.checkAccount(ctx)
	s.checkHiddenDrops(ctx)
	s.result.finish()
	s.result.applyDrops(&s.query)
	s.result.removeLateAcks()
	s.findCauses(ctx)
	s.result.Status = s.result.Verdict().Status
	return &s.result
}

// completeMessages applies the limit to what has been found, and adds the messages that it leads to.
func (s *Search) completeMessages(ctx context.Context) {
	s.findRetries(ctx)
	s.findRemovedByDrops(ctx)
	s.applyLimit()
	s.followSchedules(ctx)
	s.followCopies(ctx)
}

// listStreams returns the streams of the account.
func (s *Search) listStreams(ctx context.Context) []string {
	names, err := s.api.StreamNames(ctx)
	if errors.Is(err, ErrNoJetStream) {
		s.result.HasNoJetStream = true
	} else if err != nil {
		s.addUnknown(Unknown{What: UnknownStreams, Err: err})
	}
	return names
}

func (s *Search) searchStream(ctx context.Context, stream string) {
	q := s.query
	covered, err := s.runSteps(ctx, stream, api.FindRequest{
		Seq: q.Seq, ID: q.ID, TraceID: q.TraceID, Header: q.Header, Subject: q.Subject, Since: q.Since, Until: q.Until, Limit: q.Limit,
	}, nil)
	if err != nil {
		s.addUnknown(Unknown{What: UnknownStream, Stream: stream, Err: err})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progress.StreamsDone++
	if err == nil || covered.Messages > 0 {
		s.result.Searched = append(s.result.Searched, covered)
		s.result.More = s.result.More || (err == nil && !covered.Complete)
	}
}

// runSteps searches one stream to its end, or until it has q.Limit matches. It keeps those that accept, which may be
// nil, does not reject. accept is called with the lock held.
func (s *Search) runSteps(ctx context.Context, stream string, q api.FindRequest, accept func(*Message) bool) (Coverage, error) {
	covered := Coverage{Stream: stream}
	for {
		resp, err := s.sendStep(ctx, stream, q)
		if err != nil {
			return covered, err
		}
		if resp.Refused {
			return covered, ErrNoPermit
		}
		if q.Before != 0 && resp.Next >= q.Before {
			return covered, errors.New("the server makes no progress")
		}
		if !s.addResponse(stream, resp, accept) {
			return covered, errors.New("the stream was deleted and created again during the search")
		}
		covered.Messages, covered.Damaged = covered.Messages+resp.Searched, covered.Damaged+resp.Damaged
		covered.Created = resp.Created
		covered.InMemory = resp.InMemory
		covered.ServerStarted = resp.ServerStarted
		if !resp.BackTo.IsZero() {
			covered.BackTo, covered.now = resp.BackTo, resp.Now
		}
		covered.Complete = resp.Next == 0
		if covered.Complete || (q.Limit > 0 && len(resp.Messages) >= q.Limit) {
			return covered, nil
		}
		q.Before, q.Limit = resp.Next, max(q.Limit-len(resp.Messages), 0)
	}
}

func (s *Search) sendStep(ctx context.Context, stream string, q api.FindRequest) (*api.FindResponse, error) {
	if q.Before != 0 {
		s.longSteps <- struct{}{}
		defer func() { <-s.longSteps }()
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return s.api.Find(ctx, stream, q)
}

// addResponse records one step, unless it comes from another stream than the earlier ones of that name.
func (s *Search) addResponse(stream string, resp *api.FindResponse, accept func(*Message) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	facts := s.streams[stream]
	if facts == nil {
		facts = &streamFacts{id: resp.StreamID, created: resp.Created, now: resp.Now, domain: resp.Domain}
		s.streams[stream] = facts
	}
	if facts.id != resp.StreamID {
		return false
	}
	facts.isWorkQueue = resp.WorkQueue
	facts.removesAcked = resp.WorkQueue || resp.Interest
	if resp.RemovedUpTo.After(facts.removedUpTo) {
		facts.removedUpTo = resp.RemovedUpTo
	}
	facts.memorySince, facts.isReplicated = resp.LeaderStarted, resp.ServerStarted.IsZero()
	s.result.IsImported = s.result.IsImported || resp.Imported
	if len(resp.Messages) > 0 {
		facts.copiedTo, facts.moreCopies = resp.CopiedTo, resp.MoreCopies
		facts.republishes = facts.republishes || resp.Republishes
	}
	for _, found := range resp.Messages {
		m, at := &Message{facts: facts, now: resp.Now, isRelated: s.isFollowing}, position{stream, found.Seq}
		m.Found = outcome.Found{FoundMessage: found, Redacted: resp.Redacted, IsWorkQueue: resp.WorkQueue}
		if s.found[at] == nil && (accept == nil || accept(m)) {
			s.found[at] = m
		}
	}
	p := &s.progress
	p.Messages, p.Matches = p.Messages+resp.Searched, len(s.found)
	if p.BackTo.IsZero() || (!resp.BackTo.IsZero() && resp.BackTo.Before(p.BackTo)) {
		p.BackTo, p.now = resp.BackTo, resp.Now
	}
	return true
}

func (s *Search) addUnknown(u Unknown) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u.Reason = u.Err.Error()
	isKnown := func(x Unknown) bool { return x.Stream == u.Stream && x.Reason == u.Reason }
	if !slices.ContainsFunc(s.result.Unknown, isKnown) {
		s.result.Unknown = append(s.result.Unknown, u)
	}
}

// readMoreConsumers completes the list of a message's consumers.
func (s *Search) readMoreConsumers(ctx context.Context, m *Message) {
	for m.MoreConsumers {
		q := api.FindRequest{Seq: m.Seq}
		if n := len(m.Consumers); n > 0 {
			q.ConsumersAfter = m.Consumers[n-1].Name
		}
		resp, err := s.sendStep(ctx, m.Stream, q)
		if err == nil && (len(resp.Messages) != 1 || (resp.Messages[0].MoreConsumers && len(resp.Messages[0].Consumers) == 0)) {
			err = errors.New("the stream lists no further consumers")
		}
		if err != nil {
			s.addUnknown(Unknown{What: UnknownConsumers, Stream: m.Stream, Err: err})
			return
		}
		next := &resp.Messages[0]
		m.Consumers, m.MoreConsumers = append(m.Consumers, next.Consumers...), next.MoreConsumers
		m.ConsumersRedacted = m.ConsumersRedacted || next.ConsumersRedacted
	}
}
