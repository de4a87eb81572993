package raft

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The journal reads the largest record that a group can write, and never gives a group more entries than one message
// may have.
func TestLargestLogIsRead(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	state := persistentState{id: 1, term: math.MaxUint64, commit: math.MaxUint64, members: members{highestID: maxMembers}}
	for i := range uint64(maxMembers) {
		state.members.list = append(state.members.list, Member{ID: i + 1, Server: strings.Repeat("s", maxServerNameBytes), Disk: math.MaxUint64, Role: Voter})
	}
	entries := make([]journal.Entry, 2*maxEntriesPerMessage)
	for i := range entries {
		entries[i].LogPosition = journal.LogPosition{Index: uint64(i + 1), Term: math.MaxUint64}
	}
	entries[0].Data = make([]byte, maxEntryBytes)

	disk, name := vfs.NewMem(), strings.Repeat("g", journal.MaxNameBytes)
	j, err := journal.Open(new(world).journalOptions(disk))
	must(err)
	l, err := j.Create(name)
	must(err)
	l.SetState(appendPersistentState(nil, &state))
	must(l.Append(entries))
	must(j.TakeBatch().Write())

	j, err = journal.Open(new(world).journalOptions(disk.Kill()))
	must(err)
	got, err := j.Log(name).Entries(1, 1, frameFlushBytes)
	if err != nil || !bytes.Equal(got[0].Data, entries[0].Data) || !bytes.Equal(j.Log(name).State(), l.State()) {
		t.Errorf("the largest record differs: %v", err)
	}
	got, err = j.Log(name).Entries(2, uint64(len(entries)), frameFlushBytes)
	if err != nil || len(got) > maxEntriesPerMessage {
		t.Errorf("a message would have %d entries: %v", len(got), err)
	}
}
