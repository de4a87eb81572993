package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
)

// A copy that was away for long lacks changes that the others no longer have. It has a
// part of the messages, though, since those never change: another copy's Image tells it
// which of them are gone, and gives it the later ones. The copy does that in the place of
// the changes, and is as of a change again with the last part, Image.End. Before that it
// has applied 0: if it is interrupted, it begins with what it has got.

// maxImageSpan is how many sequences one part may stretch over: the positions in a
// segment are relative.
const maxImageSpan = 1 << 28

// Image is the state of a stream at one moment, for a copy that lacks a part of it. What is
// removed afterwards is missing in it; the change that removes it, which the copy gets in
// the end, finds nothing to do.
type Image struct {
	s         *Store
	state     format.Commit
	consumers []byte // as in changes

	frames, changes []byte // memory of Messages, until End
}

// Image returns the state as of the last change. It fails with ErrAhead while something is
// not agreed on, and with ErrLost if something is damaged here: another copy has it whole.
func (s *Store) Image() (*Image, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.settled(); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	x := &Image{s: s, state: format.Commit{Applied: s.applied, Next: s.next, Floor: s.floor, Time: s.lastTime}}
	x.consumers = format.AppendChange(nil, format.KindConsumers, 0, nil)
	for _, name := range slices.Sorted(maps.Keys(s.consumers)) {
		x.consumers = format.AppendChange(x.consumers, format.KindSnapshot, 0, s.consumers[name].state.AppendState(format.AppendName(nil, name)))
	}
	return x, nil
}

// settled returns why the state cannot be shown to others now. REQUIRES: wmu.
func (s *Store) settled() error {
	if err := s.writable(); err != nil {
		return err
	}
	if len(s.ahead) > 0 || s.batch.dirty || len(s.changed) > 0 {
		return store.ErrUncommitted
	}
	if s.lost.Count > 0 {
		return store.ErrLost
	}
	return nil
}

// Next returns the sequence that the next message would have had.
func (x *Image) Next() uint64 { return x.state.Next }

// Gone returns which sequences from one on, and below another one, hold nothing, and the
// sequence to go on with. RemoveGone takes them.
func (x *Image) Gone(from, below uint64) (gone []byte, next uint64, err error) {
	s := x.s
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.settled(); err != nil {
		return nil, 0, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	c, last := s.cursor(nil), uint64(0)
	below = min(below, x.state.Next)
	for range maxLooks {
		if from >= below {
			break
		}
		live, _, _, err := s.nextLocked(c, from)
		if errors.Is(err, store.ErrNotFound) {
			live = below
		} else if err != nil {
			return nil, 0, err
		}
		if live = min(live, below); live > from {
			gone = binary.AppendUvarint(binary.AppendUvarint(gone, from-last), live-from)
			last = live
		}
		from = live + 1
	}
	return gone, min(from, below), nil
}

// maxLooks is how many messages Gone looks at: it keeps others waiting.
const maxLooks = 1 << 15

// BeginImage notes on disk that the state is that of no change, before anything is removed that
// belongs to it and is kept elsewhere: after a crash the copy must not go on without that.
func (s *Store) BeginImage() error {
	if err := s.RemoveGone(nil); err != nil {
		return err
	}
	return s.Sync()
}

// RemoveGone removes what another copy's image lacks, and leaves the state of no change.
func (s *Store) RemoveGone(gone []byte) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if len(s.ahead) > 0 || s.batch.dirty {
		return fmt.Errorf("remove what is gone: %w", store.ErrUncommitted)
	}
	if err := s.prepareToRemove(); err != nil {
		return err
	}
	var err error
	s.locked(func() { err = s.removeGoneLocked(gone) })
	if err != nil {
		return errors.Join(err, s.rollback())
	}
	return s.commit(0, s.opt.Sync)
}

func (s *Store) removeGoneLocked(gone []byte) error {
	last := uint64(0)
	for v := (store.Varints{Rest: gone}); len(v.Rest) > 0; {
		first := last + v.Uint()
		end := first + v.Uint()
		if v.Bad || first < last || end <= first {
			return format.ErrChanges
		}
		for seq, ok := s.firstLiveLocked(max(first, s.floor)); ok && seq < end; seq, ok = s.firstLiveLocked(seq + 1) {
			if _, err := s.removeLocked(seq, false); err != nil && !errors.Is(err, store.ErrLost) {
				return err
			}
		}
		last = end
	}
	return s.writable()
}

// Messages returns those from a sequence on, as changes of about size bytes, and the
// sequence to go on with. One message may be larger. The changes are valid until the next call.
//
// While something is not agreed on it fails with ErrAhead, but only at a gap: messages never
// change, a removal may be taken back.
func (x *Image) Messages(from uint64, size int) (changes []byte, next uint64, err error) {
	s := x.s
	s.wmu.Lock()
	defer s.wmu.Unlock()
	unsettled := s.settled()
	if unsettled != nil && (!errors.Is(unsettled, store.ErrUncommitted) || s.lost.Count > 0) {
		return nil, 0, unsettled
	}
	var r store.Record
	frames, time := x.frames[:0], int64(0)
	for next = from; next < x.state.Next && len(frames) < size; next = r.Seq + 1 {
		seq, err := s.nextHere(nil, next, &r)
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
		if seq >= x.state.Next || seq-from > maxImageSpan {
			next = min(seq, x.state.Next)
			break
		}
		frames, time = format.AppendMessageChange(frames, &r, s.pack(&r)), r.Time
	}
	x.frames = frames
	x.changes = append(format.AppendChangesHead(x.changes[:0], s.stream, &format.Commit{Next: next, Floor: 1, Time: time}), frames...)
	return x.changes, next, nil
}

// End returns the last changes, which bring the consumers.
func (x *Image) End() []byte {
	x.frames, x.changes = nil, nil
	return append(format.AppendChangesHead(nil, x.s.stream, &x.state), x.consumers...)
}
