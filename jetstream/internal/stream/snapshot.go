package stream

import (
	"encoding/binary"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A part of a stream's snapshot is
//
//	'n' | where the next notes begin, 0 for no more | an entry with notes only
//	's' | a part of the store's snapshot, from package catchup
//
// and a request for one is the same letter, then where the notes begin or a request of package catchup.
const (
	partNotes = 'n'
	partStore = 's'
)

// Snapshot returns a part of a snapshot, for a replica that needs entries that the group's log no
// longer has. request is nil for the first part.
func (sm *StateMachine) Snapshot(index uint64, request []byte) (part []byte, err error) {
	s, messages := sm.stream, sm.stream.FileStore()
	defer func() { s.mustCommit = s.pause.update(err, s.inbox.signal) || s.mustCommit }() // a pause commits lazy changes too
	switch {
	case request == nil:
		if sm.first, err = sm.source.Snapshot(messages, index, nil); err == nil {
			sm.notes, err = s.allNotes()
		}
		if err != nil {
			return nil, err
		}
		return sm.packNotes(0)
	case request[0] == partNotes:
		from, n := binary.Uvarint(request[1:])
		if n <= 0 || from > uint64(len(sm.notes)) {
			return nil, errMalformedEntry
		}
		return sm.packNotes(int(from))
	case len(request) == 1:
		return append([]byte{partStore}, sm.first...), nil
	}
	part, err = sm.source.Snapshot(messages, index, request[1:])
	return append([]byte{partStore}, part...), err
}

// packNotes returns a part with notes.
func (sm *StateMachine) packNotes(from int) ([]byte, error) {
	text, next, err := packNotes(sm.notes, from)
	return append(binary.AppendUvarint([]byte{partNotes}, uint64(next)), text...), err
}

// allNotes returns all of the stream's state that is not in its store.
func (s *Stream) allNotes() ([]note, error) {
	notes := []note{{Kind: noteConfig, Config: s.committedConfig}}
	err := layout.EachConsumer(s.Env.FS, s.Dir, func(n layout.ConsumerNote) {
		notes = append(notes, note{Kind: noteConsumer, Consumer: n})
	})
	if err != nil {
		return nil, err
	}
	for _, r := range s.dedupe.rows() {
		notes = append(notes, note{Kind: noteID, ID: r})
	}
	return append(notes, note{Kind: noteID, ID: idRow{ID: s.dedupe.lastID}}), nil
}

// InstallSnapshot installs a part of another replica's snapshot. It returns the request for the next
// part, or nil once this replica has reached index.
func (sm *StateMachine) InstallSnapshot(index uint64, part []byte, first bool) (request []byte, err error) {
	s := sm.stream
	if first {
		s.unsubscribe()
		sm.target, sm.begun, sm.current = catchup.Receiver{}, false, false
		s.dedupe = msgIDs{window: s.dedupe.window}
		if err = s.FileStore().BeginSnapshot(); err == nil {
			s.snapshots.Add(1) // its position is 0 by now, and nothing is removed yet
			err = layout.ClearConsumers(s.Env.FS, s.Dir)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(part) == 0 {
		return nil, errMalformedEntry
	}
	if part[0] == partNotes {
		return sm.installNotes(part[1:])
	}
	request, err = sm.target.InstallSnapshot(s.FileStore(), index, part[1:], !sm.begun, func(*store.Record) {})
	sm.begun = true
	s.countUsage()
	if err != nil || request != nil {
		return append([]byte{partStore}, request...), err
	}
	if err := s.scheduleSweep(); err != nil {
		return nil, err
	}
	return nil, sm.Save(new(sm.Mark())) // with the ids, whose messages may be gone
}

// installNotes installs a part with notes.
func (sm *StateMachine) installNotes(part []byte) (request []byte, err error) {
	s := sm.stream
	next, n := binary.Uvarint(part)
	if n <= 0 {
		return nil, errMalformedEntry
	}
	notes, _, err := ParseEntry(part[n:])
	if err == nil {
		err = s.writeNotes(notes)
	}
	if err != nil {
		return nil, err
	}
	for _, n := range notes {
		switch {
		case n.Kind == noteConfig:
			if err := s.configure(n.Config); err != nil {
				return nil, err
			}
		case n.Kind == noteID && n.ID.Seq == 0:
			s.dedupe.lastID = n.ID.ID
		case n.Kind == noteID:
			s.dedupe.add(n.ID.ID, n.ID.Seq, n.ID.At)
		}
	}
	if next > 0 {
		return binary.AppendUvarint([]byte{partNotes}, next), nil
	}
	return []byte{partStore}, nil
}

// ExpectsMessages reports whether the next part for InstallSnapshot contains messages.
func (sm *StateMachine) ExpectsMessages() bool { return sm.target.ExpectsMessages() }
