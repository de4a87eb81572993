package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// entryLog commits a stream's changes, either directly to the store or through Raft. Each batch of changes gets a log
// index, and its responses wait until that index is committed.
type entryLog interface {
	// Commit ends the current turn and records its changes, if any. On a replicated stream it also records the metadata
	// argument, which holds the changes to state outside the store. The argument named last is the index that the
	// previous call returned.
	//
	// Commit returns the index of the newest log entry, and whether that entry is committed already. If it is not,
	// StateMachine.Committed reports the commit later.
	//
	// If Commit returns errNotProposed, the turn stays open and is committed together with the next changes.
	//
	// If timing is not nil, it is filled in by the time the entry is committed.
	Commit(last uint64, changed bool, metadata []metadataChange, timing *commitTiming) (index uint64, committed bool, err error)
	// ReadIndex asks the Raft group to confirm that this replica is still the leader. The stream needs that
	// confirmation to respond to a read when it has nothing to commit. ReadIndex returns a number that identifies the
	// request, or 0 if no confirmation is needed.
	ReadIndex() (request uint64)
}

// These limits keep a Raft entry small, whatever the size of the stream. The group splits a turn that exceeds an entry
// all the same.
const (
	// maxTurnBytes is the maximum number of bytes that a replicated stream takes from its inbox for one Raft entry.
	maxTurnBytes = 1 << 20
	// maxMessageBytes is the maximum size of a message of a replicated stream. It also limits the total size of an
	// atomic batch on such a stream.
	maxMessageBytes = 24 << 20
	// maxConfigBytes is the maximum size of a consumer's configuration as JSON.
	maxConfigBytes = maxMessageBytes
	// maxStateChanges is the number of changes to consumers' states in one entry from which deliveries, and other
	// changes that can wait, are left for the next.
	maxStateChanges = 16 << 10
)

// fireDueTimers fires the timers that are due. A replicated stream leaves the rest for its next turn once they have
// added maxTurnBytes to the entry, because any number of schedules or inactive consumers may be due at once. [JC-191]
func (s *Stream) fireDueTimers() {
	const overheadBytes = 64 // of a message or a metadata change, roughly
	numRecs, numChanges := len(s.ingester.recs), len(s.metadataChanges)
	size := 0
	s.clock.FireDueTimersWhile(func() bool {
		for ; numRecs < len(s.ingester.recs); numRecs++ {
			r := &s.ingester.recs[numRecs]
			size += overheadBytes + len(r.Subject) + len(r.Header) + len(r.Payload)
		}
		for ; numChanges < len(s.metadataChanges); numChanges++ {
			size += overheadBytes + 2*len(s.metadataChanges[numChanges].Consumer.Name) // the store names the consumer too
		}
		return size < maxTurnBytes || !s.isReplicated()
	})
}

// errNotProposed means that the Raft group does not accept a proposal at the moment. The stream keeps the changes and
// proposes them later.
var errNotProposed = errors.New("the changes of this turn cannot be proposed yet")

// localLog is the log of an unreplicated stream. Changes count as committed as soon as the store has written them.
type localLog struct{ Messages store.Stream }

// Commit implements entryLog.
func (l localLog) Commit(last uint64, changed bool, _ []metadataChange, timing *commitTiming) (index uint64, committed bool, err error) {
	if changed {
		last++
	}
	err = l.Messages.Commit(last)
	if timing != nil {
		timing.written = time.Now()
	}
	return last, true, err
}

// ReadIndex implements entryLog.
func (localLog) ReadIndex() uint64 { return 0 }

// Proposer is the part of a stream's Raft group that the leader uses.
type Proposer interface {
	// Propose calls next with the next log index and proposes the entry that it returns, like raft.Group.Propose.
	Propose(next func(index uint64) []byte) error
	// TrackCommitTiming is like raft.Group.TrackCommitTiming. Only the function that was passed to Propose may call it.
	TrackCommitTiming(index uint64, report func(written, committed time.Time, majority []string))
	// ReadIndex requests a confirmation of the leadership; see entryLog.ReadIndex.
	ReadIndex() (request uint64)
}

// groupLog is the log of a replicated stream.
type groupLog struct {
	Messages *file.Store
	Proposer
}

// Commit implements entryLog.
func (l groupLog) Commit(last uint64, changed bool, metadata []metadataChange, timing *commitTiming) (index uint64, committed bool, err error) {
	if !changed && len(metadata) == 0 {
		return last, false, nil
	}
	index = last
	var failed error
	err = l.Propose(func(next uint64) (text []byte) {
		text, failed = l.encodeTurn(next, metadata)
		if text != nil {
			index = next
			if timing != nil {
				l.TrackCommitTiming(index, timing.set)
			}
		}
		return text
	})
	if failed != nil {
		return last, false, failed
	}
	// The proposal was refused: another replica is or is becoming the leader, or too many entries are uncommitted.
	if err != nil {
		return last, false, errNotProposed
	}
	return index, false, nil
}

// encodeTurn ends the store's batch, and returns the log entry for the given index, or nil if nothing has changed.
func (l groupLog) encodeTurn(index uint64, metadata []metadataChange) ([]byte, error) {
	if len(metadata) == 0 {
		return l.Messages.ChangesWithPrefix([]byte{entryVersion, 0}, index)
	}
	if err := l.Messages.Begin(); err != nil {
		return nil, err
	}
	changes, err := l.Messages.Changes(index)
	if err != nil {
		return nil, err
	}
	return encodeEntry(withTotals(metadata, l.Messages), changes)
}
