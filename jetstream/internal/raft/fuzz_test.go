package raft

import (
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

func FuzzFrame(f *testing.F) {
	m := members{highestID: 3, list: []Member{{ID: 1, Server: "N1", Disk: 7, Role: Voter}, {ID: 3, Server: "N2", Disk: 8, Role: Learner}}}
	at := journal.LogPosition{Index: 7, Term: 2}
	app := &pb.Message{
		Type: pb.MsgApp.Enum(), Term: new(uint64(3)), LogTerm: new(uint64(2)), Index: new(uint64(7)),
		Entries: []*pb.Entry{toRaftEntry(&journal.Entry{LogPosition: journal.LogPosition{Index: 8, Term: 3}, Data: []byte("entry")})},
	}
	for _, p := range []framePart{
		{kind: partVerifyPosition, positionToVerify: journalPosition{7, 8, 9}},
		{kind: partQuiesce, group: "g", to: 1, from: 2, logPosition: at}, {kind: partRemoved, group: "g", to: 1, from: 2},
		{kind: partSnapshotRequest, group: "g", to: 1, from: 2, number: 1, logPosition: journal.LogPosition{Index: 7}, data: []byte("ask")},
		{kind: partRecovering, group: "g", to: 1, from: 2, logPosition: at, committed: at, number: 3, known: true},
		{kind: partLogEnd, group: "g", to: 1, from: 2, logPosition: at, number: 3},
		{kind: partSnapshot, group: "g", to: 1, from: 2, number: 1, logPosition: at, members: m, data: []byte("state")},
		{kind: partSnapshotAhead, group: "g", to: 1, from: 2, number: 1, logPosition: at, members: m, data: []byte("state"), request: []byte("ask")},
		{kind: partSnapshotQueued, group: "g", to: 1, from: 2}, {kind: partFragment, fragment: fragment{id: 1, offset: 2, total: 9}, data: []byte("piece")},
		{kind: partMessage, group: "g", to: 1, from: 2, message: app},
	} {
		f.Add(appendPart(nil, &p))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := readPart(&store.Varints{Rest: b})
		if err != nil {
			return
		}
		again, err := readPart(&store.Varints{Rest: appendPart(nil, &p)})
		if err == nil && p.message != nil {
			if !proto.Equal(p.message, again.message) {
				t.Errorf("%v was sent and read as %v", p.message, again.message)
			}
			p.message, again.message = nil, nil
		}
		if err != nil || fmt.Sprintf("%+v", again) != fmt.Sprintf("%+v", p) {
			t.Errorf("%+v was sent and read as %+v: %v", p, again, err)
		}
	})
}

func FuzzPersistentState(f *testing.F) {
	f.Add(appendPersistentState(nil,
		&persistentState{id: 3, term: 4, vote: 1, commit: 9, members: members{highestID: 3, list: []Member{{ID: 3, Server: "N1", Disk: 7, Role: Voter}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := parsePersistentState(b)
		if err != nil {
			return
		}
		again, err := parsePersistentState(appendPersistentState(nil, &s))
		if err != nil || fmt.Sprintf("%+v", again) != fmt.Sprintf("%+v", s) {
			t.Errorf("%+v was written and read as %+v: %v", s, again, err)
		}
	})
}
