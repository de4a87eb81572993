package leafnode

import (
	"hash/maphash"
	"testing"
)

func TestRecordingARequestAllocatesNothing(t *testing.T) {
	r := &openRequests{seed: maphash.MakeSeed(), slotByReply: make(map[uint64]int), streamSubjects: []string{"orders.*"}}
	subj := []byte("orders.new")
	reply := []byte("_INBOX.abc.1")
	ack := []byte(`{"stream":"ORDERS","seq":1}`)
	allocs := testing.AllocsPerRun(100, func() {
		r.NoteRequest(subj, reply)
		r.noteResponse(reply, ack)
	})
	if allocs != 0 || r.count.Load() != 0 || len(r.slots) != 1 {
		t.Errorf("%v allocations, %d open requests and %d slots, want 0, 0 and 1", allocs, r.count.Load(), len(r.slots))
	}
}
