package jetstream_test

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// A server restarts under a new name, and opens its mirror only after the meta group has recorded the rename. The
// mirror then continues to follow its origin.
func TestMirrorOfARenamedServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
		s.create(jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}, 0)
		peer := indexOf(s.awaitPeers("M", 1)[0])
		s.stop(peer)
		s.await("a message while the mirror is away", func() error {
			_, err := s.clients[(peer+1)%3].Publish(t.Context(), "S", []byte("2"), jetstream.WithMsgID("2"))
			return err
		})
		s.startAs(peer, "renamed")
		s.await("the mirror has it", func() error {
			info, err := s.describe(s.clients[peer], "M")
			if err == nil && info.State.Msgs != 2 {
				err = fmt.Errorf("it has %d messages", info.State.Msgs)
			}
			return err
		})
	})
}

// When several replicated streams with the same subject are created at once, only the meta leader can detect the
// overlap and refuse all but one. The refused streams leave no directories, which would be served after a restart.
func TestRefusedCreateLeavesNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		const rounds = 4
		for round := range rounds {
			var creators sync.WaitGroup
			for i := range 6 {
				name := fmt.Sprintf("S%d-%d", round, i)
				creators.Go(func() {
					s.conns[i%3].Request(api.Prefix+"STREAM.CREATE."+name,
						fmt.Appendf(nil, `{"name":%q,"subjects":["s%d"],"num_replicas":3}`, name, round), timeout)
				})
			}
			creators.Wait()
		}
		for i := range s.servers {
			harness.WaitUntil(t, "the server has one directory for each subject", func() bool {
				return len(must[[]string](t)(filepath.Glob(s.streamDir(i, "S*")))) == rounds
			})
		}
	})
}
