package raft

import (
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// pacedTransport is a simTransport with a window so small that most entries wait, and many are sent in fragments.
type pacedTransport struct{ simTransport }

func (x pacedTransport) SendBulk(to string, frame []byte) { x.Send(to, frame) }

func (x pacedTransport) Window(to string) Window {
	const bytes = 600
	w := Window{Bytes: bytes, Free: bytes, IsLong: true}
	for i, s := range x.w.servers {
		if s.name == to {
			for _, frame := range x.w.links[x.from][i] {
				w.Free -= len(frame)
			}
		}
	}
	return w
}

// NewSnapshotPredictor implements SnapshotPredictor.
func (m *stateMachine) NewSnapshotPredictor() func(request, part []byte) []byte {
	return func(_, part []byte) []byte {
		if part[0]+1 == snapshotParts {
			return nil
		}
		return []byte{part[0] + 1}
	}
}

// Backlogs, fragments and snapshot parts that are sent ahead lose nothing that was acknowledged, whatever fails.
func TestPacedLinksLoseNothing(t *testing.T) {
	from, to := testutil.SeedRange(10)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		w, err := newWorld(seed, noDefect, seed%2 == 1)
		if err != nil {
			t.Fatal(err)
		}
		w.isPaced = true
		for i, s := range w.servers {
			s.host.pacer = pacedTransport{simTransport{w, i}}
		}
		if err := w.run(simSteps); err != nil {
			t.Fatalf("seed %d: %v%s", seed, err, strings.Join(w.log, ""))
		}
	}
}
