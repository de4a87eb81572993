package raft

import "testing"

// A frame has a part for each busy group, so decoding a part must not allocate.
func TestReceivedPartsStayOnTheStack(t *testing.T) {
	const parts = 100
	h := newCluster(t).servers[0].host
	frame := make([]byte, frameHeaderBytes)
	frame[0] = frameVersion
	for range parts {
		frame = appendPart(frame, &framePart{kind: partCheckMembership, group: "g", to: 1, from: 2})
	}
	allocs := testing.AllocsPerRun(10, func() {
		if err := h.Receive("other", frame); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > parts/10 {
		t.Errorf("%d parts take %.0f allocations", parts, allocs)
	}
}
