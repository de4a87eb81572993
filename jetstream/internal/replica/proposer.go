package replica

import (
	"cmp"
	"math"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// proposer implements stream.Proposer: it lets the stream's goroutine call the replica's Raft group.
type proposer struct{ *Replica }

// largeEntryBytes is the size from which encoding an entry takes longer than a second call of the groups.
const largeEntryBytes = 4 << 10

// Propose implements stream.Proposer. After a large entry, it encodes the next one while other streams use the groups.
func (p proposer) Propose(entry func(index uint64) []byte) error {
	p.reportTiming = nil
	if p.lastEntryBytes < largeEntryBytes {
		return p.runAsLeader(func() error { return p.encodeAndPropose(entry) })
	}
	var index uint64
	err := p.runAsLeader(func() (err error) {
		index, err = p.group.ReserveIndex()
		if index == 0 && err == nil {
			return p.encodeAndPropose(entry)
		}
		return err
	})
	if index == 0 {
		return err
	}
	text := entry(index)
	// If this fails, the stream is about to follow, which rolls back the changes in text.
	return p.runAsLeader(func() error {
		p.noteEntry(index, text)
		return p.group.ProposeReserved(index, text)
	})
}

// encodeAndPropose is like Propose, but runs on the groups' goroutine.
func (p proposer) encodeAndPropose(entry func(index uint64) []byte) error {
	return p.group.Propose(func(index uint64) []byte {
		text := entry(index)
		p.noteEntry(index, text)
		return text
	})
}

// noteEntry records an entry that is being proposed. It runs on the groups' goroutine.
func (p proposer) noteEntry(index uint64, text []byte) {
	p.lastEntryBytes = len(text)
	p.addUnsavedBytes(len(text))
	if stream.EntryNeedsSync(text) {
		p.lastSyncingIndex = index
	}
	if p.reportTiming != nil {
		p.group.TrackCommitTiming(index, p.reportTiming)
	}
}

// TrackCommitTiming implements stream.Proposer.
func (p proposer) TrackCommitTiming(_ uint64, report func(written, committed time.Time, majority []string)) {
	p.reportTiming = report
}

// ReadIndex implements stream.Proposer.
func (p proposer) ReadIndex() (request uint64) {
	err := p.runAsLeader(func() (err error) {
		request, err = p.group.ReadIndex()
		return err
	})
	if err != nil {
		// This replica no longer leads, and the stream is about to learn that. Return a ReadIndex request number that
		// Raft will never confirm.
		return math.MaxUint64
	}
	return request
}

// runAsLeader runs f on the goroutine that drives the server's Raft groups. It returns raft.ErrNotLeader instead if the
// replica has lost the leadership, even if the stream has not been notified of that yet.
func (p proposer) runAsLeader(f func() error) error {
	err := raft.ErrNotLeader
	ended := p.opt.Groups.CallInBatch(p.Stream.SharedBatch(), func() {
		if p.group != nil && p.term != 0 && p.term == p.streamTerm {
			err = f()
		}
	})
	return cmp.Or(ended, err)
}
