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

// Propose implements stream.Proposer.
func (p proposer) Propose(entry func(index uint64) []byte) error {
	return p.runAsLeader(func() error {
		return p.group.Propose(func(index uint64) []byte {
			text := entry(index)
			p.addUnsavedBytes(len(text))
			if stream.EntryNeedsSync(text) {
				p.lastSyncingIndex = index
			}
			return text
		})
	})
}

// TrackCommitTiming implements stream.Proposer.
func (p proposer) TrackCommitTiming(index uint64, report func(written, committed time.Time, majority []string)) {
	p.group.TrackCommitTiming(index, report)
}

// ReadIndex implements stream.Proposer.
func (p proposer) ReadIndex() (request uint64) {
	err := p.runAsLeader(func() (err error) {
		request, err = p.group.ReadIndex()
		return err
	})
	if err != nil {
		// This replica no longer leads, and the stream is about to learn that. Return a ReadIndex request number that Raft
		// will never confirm.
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
