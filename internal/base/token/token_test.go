package token

import (
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// For every table size, a token has Len digits, keeps its index, and parses back to the same value.
func TestToken(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for size := 1; size <= 1<<22; size *= 2 {
		for range 100 {
			place := random.IntN(size)
			id := New(place, size)
			text := id.Append(nil)
			if len(text) != Len || id == 0 || id.TableIndex(size) != place || Parse(text) != id {
				t.Fatalf("token %d (%s) of place %d in %d is read as %d", id, text, place, size, Parse(text))
			}
		}
	}
	for _, text := range []string{"", "abcde", "abcdefg", "abc.ef", "abcde*", "\x00bcdef", "äbcde"} {
		if Parse([]byte(text)) != 0 {
			t.Errorf("%q is a token", text)
		}
	}
}
