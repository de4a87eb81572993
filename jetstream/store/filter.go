package store

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Filter is a set of subject filters that is used for many reads, for example by a consumer. A store looks up the
// matching subjects once, and caches them in the Filter along with the current read position. A Filter without subjects
// matches every message. A Filter must be used by only one goroutine and with only one stream.
type Filter struct {
	subjects []string
	lookup   subject.List // of subjects

	// Cache is where a store keeps the matching subjects and its read position between reads. Only the store may use
	// it.
	Cache any

	isInStep bool // NextInStep is running
	stepRows int  // the work of the current step, in rows of indexes
}

// MaxStepRows is about how many rows of indexes one step of a search, a count or a purge reads.
const MaxStepRows = 1 << 16

// ErrStepEnded means that a search has used up its step. No message before the returned sequence matches.
var ErrStepEnded = errors.New("the search continues in the next step")

// BeginStep gives the following calls of NextInStep a new allowance of work.
func (f *Filter) BeginStep() { f.stepRows = 0 }

// NextInStep is like s.Next, but may fail with ErrStepEnded. A few matching messages can be spread over thousands of
// segments, and searching them all at once would stop the stream.
func (f *Filter) NextInStep(s Stream, from uint64, into *Record) (uint64, error) {
	f.isInStep = true
	seq, err := s.Next(f, from, into)
	f.isInStep = false
	return seq, err
}

// ChargeStep is called by a store before it reads rows of an index. If the result is false, the store must return
// ErrStepEnded instead. f may be nil.
func (f *Filter) ChargeStep(rows int) bool {
	if f == nil || !f.isInStep {
		return true
	}
	hasRoom := f.stepRows < MaxStepRows
	f.stepRows += rows
	return hasRoom
}

// NewFilter returns a Filter for the given subjects, which must be valid and may contain wildcards.
func NewFilter(subjects ...string) *Filter {
	return &Filter{subjects: slices.Clone(subjects), lookup: subject.NewList(subjects)}
}

// Matches reports whether a message with the given subject passes the filter. Any goroutine may call it.
func (f *Filter) Matches(subj []byte) bool { return len(f.subjects) == 0 || f.lookup.Matches(subj) }

// Subjects returns the filter subjects. The caller must not modify the slice.
func (f *Filter) Subjects() []string {
	if f == nil {
		return nil
	}
	return f.subjects
}
