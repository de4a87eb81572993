package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// For any sequence of calls, a Deque returns the same values as a plain slice would. Its memory stays bounded even if
// it never becomes empty.
func TestDeque(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	var q Deque[[]byte]
	var model [][]byte
	for i := range 20_000 {
		switch b := []byte{byte(i)}; r.IntN(4) {
		case 0, 1:
			if len(model) < 50 {
				q.Push(b)
				model = append(model, b)
			}
		case 2:
			got := q.Pop()
			var want []byte
			if len(model) > 0 {
				want, model = model[0], model[1:]
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d: pop gave %v, want %v", seed, i, got, want)
			}
		case 3:
			q.PushFront(b)
			model = append([][]byte{b}, model...)
			if len(model) > 60 {
				q.Pop()
				model = model[1:]
			}
		}
	}
	if cap(q.list) > 256 {
		t.Errorf("seed %d: the queue has space for %d values, at most 61 were in it", seed, cap(q.list))
	}
}
