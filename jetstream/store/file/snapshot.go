package file

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// A replica that was offline for a long time needs Raft log entries that the other replicas have already discarded, so
// it catches up from another replica's Snapshot. Messages never change, so the lagging replica keeps the messages that
// it already has: the snapshot only lists which of them were removed, and then sends the newer messages. During the
// transfer the replica's applied index is 0; only the last part, Snapshot.End, sets it again. An interrupted transfer
// resumes after the messages already received.

// maxSnapshotSpan is the largest range of sequences that one part of a snapshot may cover. The limit is needed
// because a segment stores sequences as 32-bit offsets from its base.
const maxSnapshotSpan = 1 << 28

// Snapshot is the state of a stream at one Raft log index, to be sent to a replica that is behind. Its messages are
// read from the store only when they are sent, so the snapshot lacks any that were removed in the meantime. This is
// harmless, because the receiving replica would remove them anyway when it applies the later Raft entries.
type Snapshot struct {
	s         *Store
	state     format.Commit // the stream's applied index, sequences and last timestamp
	consumers []byte        // state of all consumers, encoded as changes

	frames, changes []byte // buffers that Messages reuses; End releases them
}

// Snapshot returns a snapshot of the current state. It fails with ErrUncommitted while there are uncommitted changes.
// It fails with ErrLost if this replica has a damaged message. A replica with intact messages should then provide the
// snapshot.
func (s *Store) Snapshot() (*Snapshot, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkCanSnapshot(); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	x := &Snapshot{s: s, state: format.Commit{Applied: s.applied, Next: s.nextSeq, Floor: s.firstLiveSeq, Time: s.lastTime}}
	x.consumers = format.AppendChange(nil, format.KindConsumers, 0, nil)
	for _, name := range s.consumers.SortedNames() {
		body := s.consumers.Get(name).state.AppendState(format.AppendConsumerName(nil, name))
		x.consumers = format.AppendChange(x.consumers, format.KindSnapshot, 0, body)
	}
	return x, nil
}

// checkCanSnapshot returns an error if the state cannot be sent to other replicas now. REQUIRES: wmu.
func (s *Store) checkCanSnapshot() error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	if len(s.uncommitted) > 0 || s.batch.dirty || len(s.changedConsumers) > 0 || len(s.unfinishedRollups) > 0 {
		return store.ErrUncommitted
	}
	if s.lost.Count > 0 {
		return store.ErrLost
	}
	return nil
}

// Next returns the stream's next sequence at the time of the snapshot.
func (x *Snapshot) Next() uint64 { return x.state.Next }

// Removed finds the sequences that have no message, and returns them as encoded ranges. It searches the interval [from,
// below), but may stop early; the result next is the sequence at which to continue. The receiving replica passes the
// ranges to ApplyRemovedRanges.
func (x *Snapshot) Removed(from, below uint64) (gone []byte, next uint64, err error) {
	s := x.s
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkCanSnapshot(); err != nil {
		return nil, 0, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	c, last := s.cursorFor(nil), uint64(0)
	below = min(below, x.state.Next)
	for range maxScannedMessages {
		if from >= below {
			break
		}
		live, _, _, err := s.nextMatchLocked(c, from)
		if errors.Is(err, store.ErrNotFound) {
			live = below
		} else if err != nil {
			return nil, 0, err
		}
		live = min(live, below)
		if live > from {
			gone = binary.AppendUvarint(binary.AppendUvarint(gone, from-last), live-from)
			last = live
		}
		from = live + 1
	}
	return gone, min(from, below), nil
}

// maxScannedMessages limits the number of messages that one call of Snapshot.Removed visits, because the call holds the
// store's locks.
const maxScannedMessages = 1 << 15

// BeginSnapshotInstall prepares the store for installing a snapshot, by durably setting the applied index to 0. A
// replica also keeps state outside the store, and must call BeginSnapshotInstall before it deletes that state. In the
// opposite order, a crash between the two steps would make the replica resume from its old index without that state.
func (s *Store) BeginSnapshotInstall() error {
	if err := s.ApplyRemovedRanges(nil); err != nil {
		return err
	}
	return s.Sync()
}

// ApplyRemovedRanges is a step in installing another replica's snapshot. It removes the messages that the other replica
// no longer has. The gone argument holds their sequence ranges, as encoded by Snapshot.Removed. ApplyRemovedRanges also
// sets the applied index to 0, which marks the installation as unfinished.
func (s *Store) ApplyRemovedRanges(gone []byte) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if len(s.uncommitted) > 0 || s.batch.dirty {
		return fmt.Errorf("remove what is gone: %w", store.ErrUncommitted)
	}
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return err
	}
	var err error
	s.withLock(func() { err = s.applyRemovedRangesLocked(gone) })
	if err != nil {
		return errors.Join(err, s.rollback())
	}
	return s.commit(0, s.opt.Sync)
}

func (s *Store) applyRemovedRangesLocked(gone []byte) error {
	last := uint64(0)
	for v := (store.Varints{Rest: gone}); len(v.Rest) > 0; {
		first := last + v.Uint()
		end := first + v.Uint()
		if v.Bad || first < last || end <= first {
			return format.ErrInvalidChanges
		}
		for seq, ok := s.firstLiveLocked(max(first, s.firstLiveSeq)); ok && seq < end; seq, ok = s.firstLiveLocked(seq + 1) {
			if _, err := s.removeLocked(seq, false); err != nil && !errors.Is(err, store.ErrLost) {
				return err
			}
		}
		last = end
	}
	return s.checkWritable()
}

// Messages returns the messages from fromSeq on, encoded as changes, and the sequence at which to continue. It stops
// after about maxBytes bytes, but a single large message may exceed that. The result is valid until the next call.
//
// Messages fails with ErrUncommitted if it reaches a gap in the sequences while the store has uncommitted changes. The
// gap may come from a removal that will be rolled back. Existing messages never change, so they can always be sent.
func (x *Snapshot) Messages(fromSeq uint64, maxBytes int) (changes []byte, next uint64, err error) {
	s := x.s
	s.wmu.Lock()
	defer s.wmu.Unlock()
	unsettled := s.checkCanSnapshot()
	if unsettled != nil && (!errors.Is(unsettled, store.ErrUncommitted) || s.lost.Count > 0) {
		return nil, 0, unsettled
	}
	var r store.Record
	frames, time := x.frames[:0], int64(0)
	for next = fromSeq; next < x.state.Next && len(frames) < maxBytes; next = r.Seq + 1 {
		seq, err := s.loadNextLocal(nil, next, &r)
		if unsettled != nil && (err != nil || seq != next) {
			return nil, 0, unsettled
		}
		if errors.Is(err, store.ErrNotFound) {
			next = x.state.Next
			break
		}
		if err != nil {
			return nil, 0, fmt.Errorf("message %d: %w", seq, err)
		}
		if seq >= x.state.Next || seq-fromSeq > maxSnapshotSpan {
			next = min(seq, x.state.Next)
			break
		}
		frames, time = format.AppendMessageChange(frames, &r, s.compressMessage(&r)), r.Time
	}
	x.frames = frames
	x.changes = append(format.AppendChangesHeader(x.changes[:0], s.streamID, &format.Commit{Next: next, Floor: 1, Time: time}), frames...)
	return x.changes, next, nil
}

// End returns the last part of the snapshot, which contains the state of the consumers.
func (x *Snapshot) End() []byte {
	x.frames, x.changes = nil, nil
	return append(format.AppendChangesHeader(nil, x.s.streamID, &x.state), x.consumers...)
}
