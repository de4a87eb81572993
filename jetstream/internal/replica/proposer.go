package replica

import (
	"cmp"
	"math"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// proposer is the group as the stream's goroutine uses it.
type proposer struct{ *Replica }

// Propose implements stream.Proposer.
func (p proposer) Propose(entry func(index uint64) []byte) error {
	return p.runAsLeader(func() error {
		return p.group.Propose(func(index uint64) []byte {
			text := entry(index)
			p.noteUnsaved(len(text))
			return text
		})
	})
}

// ReadIndex implements stream.Proposer.
func (p proposer) ReadIndex() (request uint64) {
	err := p.runAsLeader(func() (err error) {
		request, err = p.group.ReadIndex()
		return err
	})
	if err != nil {
		return math.MaxUint64 // is never confirmed: the stream is about to hear that it follows
	}
	return request
}

// runAsLeader runs f on the groups' goroutine, unless the replica has lost the leadership and the stream does
// not know yet.
func (p proposer) runAsLeader(f func() error) error {
	err := raft.ErrNotLeader
	ended := p.opt.Groups.Call(func() {
		if p.group != nil && p.term != 0 && p.term == p.lead {
			err = f()
		}
	})
	return cmp.Or(ended, err)
}
