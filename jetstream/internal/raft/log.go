package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// persistentState is what a member stores on disk besides its entries: Raft's hard state, and the membership at the
// log's base, which is the last compacted entry.
type persistentState struct {
	id      uint64 // the ID of this server's member
	term    uint64
	vote    uint64
	commit  uint64 // may lag behind the actual commit index
	members members
	// removed is set if this member was removed from the group. An outdated leader may still send it messages. Without
	// this flag, such a message would re-create the member with an empty log, and the member would then vote for any
	// candidate.
	removed bool
	// recovering is set if this member may have lost entries that it has acknowledged (recovery.go).
	recovering bool
	// unusable is set if the state machine's data must not be used, because it is a partial snapshot or differs from
	// the other replicas.
	unusable bool
}

const (
	persistentStateVersion = 1

	stateFlagRemoved    = 1 << 0
	stateFlagRecovering = 1 << 1
	stateFlagUnusable   = 1 << 2
)

var errMalformedState = errors.New("state of the group is malformed")

// appendPersistentState appends the encoding of s to b: version (1 byte) | flags (1 byte) | id | term | vote | commit |
// members.
func appendPersistentState(b []byte, s *persistentState) []byte {
	flags := byte(0)
	if s.removed {
		flags |= stateFlagRemoved
	}
	if s.recovering {
		flags |= stateFlagRecovering
	}
	if s.unusable {
		flags |= stateFlagUnusable
	}
	const typicalBytes = 96 // with three members
	b = append(slices.Grow(b, typicalBytes), persistentStateVersion, flags)
	for _, x := range [...]uint64{s.id, s.term, s.vote, s.commit} {
		b = binary.AppendUvarint(b, x)
	}
	return appendMembers(b, &s.members)
}

func parsePersistentState(b []byte) (s persistentState, err error) {
	if len(b) == 0 || b[0] != persistentStateVersion {
		return s, errMalformedState
	}
	v := store.Varints{Rest: b[1:]}
	flags := v.Byte()
	s = persistentState{
		removed: flags&stateFlagRemoved != 0, recovering: flags&stateFlagRecovering != 0, unusable: flags&stateFlagUnusable != 0,
		id: v.Uint(), term: v.Uint(), vote: v.Uint(), commit: v.Uint(),
	}
	s.members, err = readMembers(&v)
	isParsed := err == nil && !v.Bad && len(v.Rest) == 0
	hasUnknownFlags := flags >= stateFlagUnusable<<1
	if !isParsed || s.id == 0 || hasUnknownFlags {
		return s, errors.Join(errMalformedState, err)
	}
	return s, nil
}

// storage adapts a group's log to etcdraft.Storage. The log also contains entries that are not on disk yet. That is
// safe, because etcd/raft reads an entry from storage only after it has been told that the entry is written.
type storage struct{ *Group }

// InitialState implements etcdraft.Storage.
func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	// The state machine may be ahead of the saved commit index.
	commit := min(max(s.saved.commit, s.log.LastCompacted().Index, s.stateMachineIndex), s.log.LastPosition().Index)
	return &pb.HardState{Term: &s.saved.term, Vote: &s.saved.vote, Commit: &commit}, s.saved.members.confState(), nil
}

// Entries implements etcdraft.Storage.
func (s storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	list, err := s.log.Entries(lo, hi-1, maxSize)
	if errors.Is(err, journal.ErrCompacted) {
		return nil, etcdraft.ErrCompacted
	} else if err != nil {
		return nil, err
	}
	entries := make([]*pb.Entry, len(list))
	for i := range list {
		entries[i] = toRaftEntry(&list[i])
	}
	return entries, nil
}

// Term implements etcdraft.Storage.
func (s storage) Term(i uint64) (uint64, error) {
	if term, ok := s.log.Term(i); ok {
		return term, nil
	}
	if i < s.log.LastCompacted().Index {
		return 0, etcdraft.ErrCompacted
	}
	return 0, etcdraft.ErrUnavailable
}

// LastIndex implements etcdraft.Storage.
func (s storage) LastIndex() (uint64, error) { return s.log.LastPosition().Index, nil }

// FirstIndex implements etcdraft.Storage.
func (s storage) FirstIndex() (uint64, error) { return s.log.LastCompacted().Index + 1, nil }

// Snapshot implements etcdraft.Storage. The snapshot contains only metadata; the receiving replica requests the data
// separately (catchup.go).
func (s storage) Snapshot() (*pb.Snapshot, error) {
	term, ok := s.log.Term(s.applied)
	if !ok {
		return nil, etcdraft.ErrSnapshotTemporarilyUnavailable
	}
	return newSnapshotMetadata(journal.LogPosition{Index: s.applied, Term: term}, &s.members), nil
}

func newSnapshotMetadata(at journal.LogPosition, m *members) *pb.Snapshot {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: &at.Index, Term: &at.Term, ConfState: m.confState()}}
}

func toRaftEntry(e *journal.Entry) *pb.Entry {
	// The fields of a pb.Entry are pointers. One allocation holds the entry and their values.
	x := &struct {
		pb.Entry
		at   journal.LogPosition
		kind pb.EntryType
	}{at: e.LogPosition, kind: pb.EntryType(e.Kind)}
	x.Index = &x.at.Index
	x.Term = &x.at.Term
	x.Type = &x.kind
	x.Data = e.Data
	return &x.Entry
}

func fromRaftEntry(e *pb.Entry) journal.Entry {
	return journal.Entry{LogPosition: journal.LogPosition{Index: e.GetIndex(), Term: e.GetTerm()}, Kind: byte(e.GetType()), Data: e.Data}
}

// discardLogger discards etcd/raft's log lines. Its Fatal and Panic methods panic, which ends only the affected group;
// see Group.callRaftRecoveringPanic.
type discardLogger struct{}

func (discardLogger) Debug(...any)              {}
func (discardLogger) Debugf(string, ...any)     {}
func (discardLogger) Info(...any)               {}
func (discardLogger) Infof(string, ...any)      {}
func (discardLogger) Warning(...any)            {}
func (discardLogger) Warningf(string, ...any)   {}
func (discardLogger) Error(...any)              {}
func (discardLogger) Errorf(string, ...any)     {}
func (discardLogger) Fatal(v ...any)            { panic(fmt.Sprint(v...)) }
func (discardLogger) Fatalf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
func (discardLogger) Panic(v ...any)            { panic(fmt.Sprint(v...)) }
func (discardLogger) Panicf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
