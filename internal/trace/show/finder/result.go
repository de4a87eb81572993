package finder

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Result is what a search has found. Its JSON is the output of midge find --json. [I-21]
type Result struct {
	// Status is that of the Verdict.
	Status outcome.Status `json:"verdict"`
	// Messages has the newest first, each followed by its copies. Drops has the newest first. Those that were
	// found only by TraceIDs come last in Messages; see also MarshalJSON.
	Messages []*Message    `json:"messages"`
	Drops    []drops.Entry `json:"drops"`
	// TraceIDs are those of the selected messages that the search has followed.
	TraceIDs []string `json:"trace_ids,omitempty"`
	// More and MoreDrops are set if the limit has ended the search.
	More      bool `json:"more,omitempty"`
	MoreDrops bool `json:"more_drops,omitempty"`

	// Stuck has the consumers that are not healthy, among those that have yet to handle one of Messages or have given
	// it up.
	Stuck []api.ConsumerSummary `json:"stuck,omitempty"`
	// Stalled has the mirrors and sources of the searched streams through which no messages arrive, if nothing was
	// found.
	Stalled []api.SourceSummary `json:"stalled,omitempty"`
	// SubjectHints is about the subjects of drops that nobody subscribed to, or about the query's if nothing was found.
	SubjectHints []outcome.SubjectHint `json:"subject_hints,omitempty"`
	// Absences is about the subjects of drops that nobody subscribed to.
	Absences []*Absence `json:"absences,omitempty"`

	// Searched and DropsSearched say how far back the search has looked.
	Searched      []Coverage       `json:"searched"`
	DropsSearched []drops.Coverage `json:"drops_searched,omitempty"`
	// DropsRestricted is set if the permissions of the user or of a link may hide drops.
	DropsRestricted bool `json:"drops_restricted,omitempty"`
	// Unknown lists what could not be searched. [I-1]
	Unknown []Unknown `json:"unknown,omitempty"`

	// Account is the name of the user's account, if the server has told it.
	Account string `json:"account,omitempty"`
	// IsSystemAccount is set if that is the system account, which has no streams and sees no other account's drops.
	IsSystemAccount bool `json:"-"`
	// IsImported is set if the streams are those of another account.
	IsImported bool `json:"imported,omitempty"`
	// HasNoJetStream is set if the account has no JetStream on the user's server. It may have streams in another
	// domain.
	HasNoJetStream bool `json:"-"`

	hasSearchedDrops bool
	selectedID       string                  // as in a drop, if TraceIDs is set
	streams          map[string]*streamFacts // those of the Search
	hasOnlyRecord    bool                    // no stream was searched
}

// Message is a message that is or was in a stream.
type Message struct {
	outcome.Found
	// MissingCopies is sorted by stream.
	MissingCopies []outcome.MissingCopy `json:"missing_copies,omitempty"`

	facts           *streamFacts
	isRelated       bool      // it was found only by its trace id
	hasEffect       bool      // it is a schedule, and the result has the message that it has produced
	firedBy         *Message  // the schedule that has produced it, or nil
	now             time.Time // by the stream's clock; zero if its server does not say
	recordedSubject string    // the whole stored subject of a removed message according to a drop, or ""
}

// MarshalJSON implements json.Marshaler. A message that is known to have no id has an empty one.
func (m *Message) MarshalJSON() ([]byte, error) {
	type plain Message
	out := struct {
		*plain
		ID *string `json:"id,omitempty"`
	}{plain: (*plain)(m)}
	if m.ID != "" || (m.State == api.MessageStored && m.Subject != "") {
		out.ID = &m.ID
	}
	return json.Marshal(out)
}

// knownTime returns when the message was stored or, failing that, removed. It is zero if neither is known.
func (m *Message) knownTime() time.Time {
	if m.Time.IsZero() && m.Removal != nil {
		return m.RemovedAt
	}
	return m.Time
}

// Coverage says how much of a stream was searched.
type Coverage struct {
	Stream   string    `json:"stream"`
	Messages uint64    `json:"messages"`         // how many were read
	BackTo   time.Time `json:"back_to,omitzero"` // the time of the oldest of them
	Complete bool      `json:"complete"`         // no older message can match
	Damaged  uint64    `json:"damaged,omitempty"`

	// These show whether the stream may have replaced one that had the message; see api.FindResponse.
	Created       time.Time `json:"created,omitzero"`
	InMemory      bool      `json:"in_memory,omitempty"`
	ServerStarted time.Time `json:"server_started,omitzero"`

	now time.Time // as in Message
}

// The values of Unknown.What.
const (
	UnknownStreams     = "streams"     // which streams the account has
	UnknownStream      = "stream"      // the messages of a stream
	UnknownCopies      = "copies"      // the copies in a stream
	UnknownRepublished = "republished" // the messages that a stream has republished
	UnknownConsumers   = "consumers"   // some consumers of a stream
	UnknownDrops       = "drops"
	UnknownTraces      = "traces" // the messages with some trace ids
)

// Unknown is something that could not be searched.
type Unknown struct {
	What   string `json:"what"`
	Stream string `json:"stream,omitempty"`
	Reason string `json:"reason"` // the text of Err
	Err    error  `json:"-"`
}

// finish resolves the replaced messages, and sorts the lists. Unknown streams come before unknown drops.
func (r *Result) finish() {
	for _, m := range r.Messages {
		m.ResolveReplacement()
	}
	slices.SortStableFunc(r.Drops, func(a, b drops.Entry) int { return b.Time.Compare(a.Time) })
	slices.SortFunc(r.Searched, func(a, b Coverage) int { return cmp.Compare(a.Stream, b.Stream) })
	slices.SortStableFunc(r.Unknown, func(a, b Unknown) int { return cmp.Or(cmp.Compare(b.What, a.What), cmp.Compare(a.Stream, b.Stream)) })
}

func (r *Result) hasSearched(stream string) bool {
	return slices.ContainsFunc(r.Searched, func(c Coverage) bool { return c.Stream == stream })
}

// IsEmpty reports whether nothing was found.
func (r *Result) IsEmpty() bool { return len(r.Messages) == 0 && len(r.Drops) == 0 }

// HasFailed reports whether the question could not be asked: nothing was found, and a stream that may have the message
// was not searched. Without any streams, the drops decide. The first of r.Unknown is then the main reason. [I-2]
func (r *Result) HasFailed() bool {
	if !r.IsEmpty() || len(r.Unknown) == 0 {
		return false
	}
	return r.Unknown[0].What != UnknownDrops || (len(r.Searched) == 0 && !r.hasSearchedDrops)
}

// findConsumerOf returns the state of the consumer that one of r.Drops names, or nil.
func (r *Result) findConsumerOf(d *drops.Entry) *api.ConsumerMessageState {
	if m := r.MessageOf(d); m != nil {
		return m.FindConsumer(d.Consumer)
	}
	return nil
}

// isCopyFrom reports whether m shows that the named stream of the same account has stored its original.
func (m *Message) isCopyFrom(stream string) bool {
	return m.CopyOf != nil && !m.CopyOf.External && m.CopyOf.Stream == stream
}

// contradicts reports whether a drop with the sequence of m has another id or subject. Streams of one name cannot
// always be told apart by their domains.
func (m *Message) contradicts(d *drops.Entry) bool {
	if m.Truncated {
		return false
	}
	isIDKnown := m.ID != "" || (m.State == api.MessageStored && m.Subject != "")
	if isIDKnown && d.ID != "" && !m.hasIDOf(d) {
		return true
	}
	hasStoredSubject := d.IsMadeByStream() && !d.IsDuplicate() && d.Subject != "" && len(d.Subject) < drops.MaxSubjectBytes
	return hasStoredSubject && m.Subject != "" && m.Subject != d.Subject
}

func (m *Message) hasIDOf(d *drops.Entry) bool {
	return d.ID != "" && (m.ID == d.ID || drops.ShortID(m.ID) == d.ID)
}

// MessageOf returns the found message that one of r.Drops is about, or may be another publish of. It returns nil if
// there is none.
func (r *Result) MessageOf(d *drops.Entry) *Message {
	if d.Seq == 0 {
		m, _ := r.findRetry(d)
		return m
	}
	for _, m := range r.Messages {
		if m.Stream == d.Stream && m.Seq == d.Seq && m.facts.isMeantBy(d) && !m.contradicts(d) {
			return m
		}
	}
	return nil
}
