package jetstream_test

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/test/harness"
)

// A mirror that is opened only when the meta group has followed its server's rename keeps mirroring.
func TestMirrorOfARenamedServer(t *testing.T) {
	t.Parallel()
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
}

// Of replicated streams with one subject that are created at once, only the meta leader can refuse the others.
// They leave no directories, which would be served after a restart.
func TestRefusedCreateLeavesNothing(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, 0)
	const rounds = 4
	for round := range rounds {
		var creators sync.WaitGroup
		for i := range 6 {
			name := fmt.Sprintf("S%d-%d", round, i)
			creators.Go(func() {
				s.conns[i%3].Request(api.Prefix+"STREAM.CREATE."+name, fmt.Appendf(nil, `{"name":%q,"subjects":["s%d"],"num_replicas":3}`, name, round), timeout)
			})
		}
		creators.Wait()
	}
	for i := range s.servers {
		harness.Until(t, "the server has one directory for each subject", func() bool {
			return len(must[[]string](t)(filepath.Glob(s.streamDir(i, "S*")))) == rounds
		})
	}
}
