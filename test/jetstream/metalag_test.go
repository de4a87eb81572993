package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A request sees every change of the account's streams that was acknowledged before it, although the server that
// handles it applies the meta group's log later than the server that acknowledged the change. [JC-16] [JC-24]
func TestRequestsSeeEarlierStreamChanges(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		for i := range 15 {
			js, ctx := s.clients[i%3], t.Context()
			create := func(c jetstream.StreamConfig) jetstream.Stream {
				t.Helper()
				return must[jetstream.Stream](t)(js.CreateStream(ctx, c))
			}
			a := fmt.Sprint("A", i)
			b := fmt.Sprint("B", i)
			c := fmt.Sprint("C", i)
			subjects := []string{fmt.Sprint("s", i)}
			origin := create(jetstream.StreamConfig{Name: a, Subjects: subjects, AllowDirect: true, Replicas: 1 + i%2*2})
			expectAlternates := func(want int) {
				t.Helper()
				if got := must[*jetstream.StreamInfo](t)(origin.Info(ctx)).Alternates; len(got) != want {
					t.Errorf("%s has the alternates %v, want %d", a, got, want)
				}
			}
			mirror := create(jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: a}})
			expectAlternates(2)
			if !mirror.CachedInfo().Config.MirrorDirect {
				t.Errorf("the mirror of %s did not inherit allow_direct", a)
			}
			check(t, js.DeleteStream(ctx, "M"))
			expectAlternates(0)

			// The subject passes from A to B, and from B to C.
			create(jetstream.StreamConfig{Name: c})
			must[jetstream.Stream](t)(js.UpdateStream(ctx, jetstream.StreamConfig{Name: a, Replicas: 1 + i%2*2}))
			create(jetstream.StreamConfig{Name: b, Subjects: subjects})
			check(t, js.DeleteStream(ctx, b))
			must[jetstream.Stream](t)(js.UpdateStream(ctx, jetstream.StreamConfig{Name: c, Subjects: subjects}))
		}
	})
}
