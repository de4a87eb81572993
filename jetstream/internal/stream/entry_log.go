package stream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// entryLog records each turn's changes to the store. Turns are numbered, and a turn's effects wait until
// its index is agreed on.
type entryLog interface {
	// Commit ends a turn's changes, if any, with notes if the stream is replicated. It returns the
	// index of the last turn that changed something, and whether that is agreed on already; if not,
	// the stream is notified later. After ErrNotYet the turn stays open, and is committed together
	// with the next changes.
	Commit(last uint64, changed bool, notes []note) (index uint64, agreed bool, err error)
	// ReadIndex asks whether this copy still leads, for a turn that has only read. It returns the
	// number of the question, which is answered later, or 0 if no answer is needed.
	ReadIndex() (question uint64)
}

// An entry has what one turn has changed, and has to fit into a record of the journal.
const (
	// TurnBytes is how much queued input one turn of a replicated stream takes.
	TurnBytes = 1 << 20
	// MaxMessageBytes bounds a message of such a stream, and all messages of an atomic batch together.
	MaxMessageBytes = 24 << 20
)

// ErrNotYet means that the turn stays open until it can be proposed.
var ErrNotYet = errors.New("the changes of this turn cannot be proposed yet")

// localLog is the log of an unreplicated stream: whatever its store has committed is agreed on.
type localLog struct{ Messages store.Stream }

// Commit implements Log.
func (l localLog) Commit(last uint64, changed bool, _ []note) (index uint64, agreed bool, err error) {
	if changed {
		last++
	}
	return last, true, l.Messages.Commit(last)
}

// ReadIndex implements Log.
func (localLog) ReadIndex() uint64 { return 0 }

// Proposer is the group of a stream's copies, as their leader uses it.
type Proposer interface {
	// Propose proposes an entry for the next index, like quorum.Group's Propose.
	Propose(next func(index uint64) []byte) error
	// ReadIndex is the same as in Log.
	ReadIndex() (question uint64)
}

// groupLog is the log of a stream with copies on other servers.
type groupLog struct {
	Messages *file.Store
	Proposer
}

// Commit implements Log.
func (l groupLog) Commit(last uint64, changed bool, notes []note) (index uint64, agreed bool, err error) {
	if !changed && len(notes) == 0 {
		return last, false, nil
	}
	index = last
	var failed error
	err = l.Propose(func(next uint64) (text []byte) {
		var err error
		var changes []byte
		if len(notes) > 0 {
			err = l.Messages.Begin()
		}
		if err == nil {
			changes, err = l.Messages.Changes(next)
		}
		if err == nil {
			text, err = encodeEntry(withTotals(notes, l.Messages), changes)
		}
		if failed = err; text != nil {
			index = next
		}
		return text
	})
	if failed != nil {
		return last, false, failed
	}
	if err != nil { // somebody else leads, or is about to, or too much is not agreed on
		return last, false, ErrNotYet
	}
	return index, false, nil
}
