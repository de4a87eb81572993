package raft

import (
	"bytes"
	"errors"
	"math"
	"os"
	"strings"
	"testing"
	"testing/cryptotest"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// setSplitLimits changes the limits of all servers, also for their later runs.
func (w *world) setSplitLimits(l splitLimits) {
	w.splitLimits = l
	for _, s := range w.servers {
		s.host.splitLimits = l
	}
}

// HasSpaceForEntry implements SpaceLimiter. It refuses some pieces, so that proposals are committed in part.
func (m *stateMachine) HasSpaceForEntry(entry []byte) bool {
	return !isPiece(entry) || m.world.faultsPaused || m.world.rng.IntN(8) > 0
}

// IsDiskFull implements SpaceLimiter.
func (m *stateMachine) IsDiskFull(string) bool { return false }

// Whatever happens to servers, disks and the network, a proposal in pieces takes effect as a whole or not at all.
// [JC-190]
func TestSplitProposalsAreAtomic(t *testing.T) {
	from, to := testutil.SeedRange(6)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		w, err := newWorld(seed, noDefect, seed%2 == 1)
		if err == nil {
			w.setSplitLimits(splitLimits{wholeBytes: 100, pieceBytes: 40})
			err = w.run(simSteps)
		}
		if err != nil {
			t.Fatalf("seed %d: %v%s", seed, err, strings.Join(w.log, ""))
		}
	}
}

// A proposal of ten times the size of an entry reaches all replicas, as does one that begins like a piece. [JC-190]
func TestLargeProposalIsSplit(t *testing.T) {
	w := newCluster(t)
	if os.Getenv("MIDGE_GROWTH") == "" {
		w.setSplitLimits(splitLimits{wholeBytes: 1000, pieceBytes: 32})
	}
	limit := w.splitLimits.wholeBytes
	w.tickUntil(t, "complete", w.healthy)
	leader := w.leader(0)
	g, m := leader.host.Group(groupName(0)), leader.machines[0]
	for _, proposal := range [][]byte{make([]byte, limit), make([]byte, limit+1), make([]byte, 10*limit), {pieceMarker}} {
		first, want := g.lastIndex+1, m.committedState.sum.add(proposal)
		err := g.Propose(func(index uint64) []byte {
			m.uncommitted = append(m.uncommitted, machineState{index, want})
			return proposal
		})
		if err != nil {
			t.Fatal(err)
		}
		w.tickUntil(t, "applied", func() bool {
			return w.servers[0].machines[0].committedState.sum == want && w.servers[1].machines[0].committedState.sum == want &&
				w.servers[2].machines[0].committedState.sum == want
		})
		entries, err := g.log.Entries(first, g.lastIndex, math.MaxUint64)
		if err != nil || (len(proposal) == limit && len(entries) != 1) {
			t.Fatalf("%d bytes are %d entries: %v", len(proposal), len(entries), err)
		}
		for _, e := range entries {
			if len(e.Data) > limit {
				t.Errorf("%d bytes make an entry of %d", len(proposal), len(e.Data))
			}
		}
	}
}

// The rest of a proposal is skipped only if the state machine has it.
func TestPieceWithoutItsBeginning(t *testing.T) {
	last := splitLimits{pieceBytes: 1}.split([]byte("abc"))[2]
	e := toRaftEntry(&journal.Entry{LogPosition: journal.LogPosition{Index: 12, Term: 1}, Data: last})
	for stateMachineIndex, want := range map[uint64]error{9: errMalformedPiece, 10: nil} {
		if _, proposal, err := new(partialProposal).add(e, stateMachineIndex); proposal != nil || !errors.Is(err, want) {
			t.Errorf("after entry %d: %q, %v, want %v", stateMachineIndex, proposal, err, want)
		}
	}
}

func FuzzPieces(f *testing.F) {
	f.Add([]byte{pieceMarker, 0, 1, 'a'}, []byte("proposal"))
	f.Fuzz(func(t *testing.T, earlier, proposal []byte) {
		var p partialProposal
		index := uint64(5)
		add := func(data []byte) (uint64, []byte, error) {
			index++
			return p.add(&pb.Entry{Index: &index, Type: pb.EntryNormal.Enum(), Data: data}, 0)
		}
		_, _, _ = add(earlier) // it must not matter what has come before
		pieces := splitLimits{pieceBytes: 3}.split(proposal)
		for i, piece := range pieces {
			first, got, err := add(piece)
			isRight := got == nil
			if i == len(pieces)-1 {
				isRight = first == 7 && bytes.Equal(got, proposal)
			}
			if err != nil || !isRight {
				t.Fatalf("piece %d of %q gives %q at %d: %v", i, proposal, got, first, err)
			}
		}
	})
}
