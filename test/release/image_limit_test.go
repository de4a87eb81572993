package release_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// setLimit changes the memory limit of a running container, and waits until the server has noticed that.
func (c *container) setLimit(t *testing.T, mib int) {
	t.Helper()
	harness.WaitUpTo(t, waitTimeout, "the kernel takes the limit, which it does once the server has freed enough", func() bool {
		return exec.Command("docker", slices.Concat([]string{"update"}, limitOptions(mib), []string{c.id})...).Run() == nil
	})
	harness.WaitUntil(t, "the server logs the new limit", func() bool {
		return strings.Contains(docker(t, "logs", c.id), fmt.Sprintf("memory limit is now %d MiB", mib))
	})
}

// A running server follows its container's limit up and down, and so does the default of max_memory_store.
func TestChangedMemoryLimit(t *testing.T) {
	const size = 100_000
	server := startLimited(t, 128, "")
	js := server.patientStreams(t)
	s := createStream(t, js, jetstream.StreamConfig{Name: "M", Storage: jetstream.MemoryStorage})
	assertRefused(t, fill(js, 1<<30, size, always("M")))
	server.setLimit(t, 768)
	testutil.Check(t, fill(js, 1000, size, always("M")))
	testutil.Check(t, s.Purge(t.Context()))
	server.setLimit(t, 320)
	assertRefused(t, fill(js, 1<<30, size, always("M")))
	server.assertRuns(t)
}

// The kernel charges the files in a tmpfs to the container. Removed messages make way, and the others are limited.
func TestStoreInTmpfs(t *testing.T) {
	const size = 100_000
	for replicas, startServers := range map[int]func(...string) []*container{
		1: func(options ...string) []*container { return []*container{startSmall(t, "", options...)} },
		3: func(options ...string) []*container { return startSmallCluster(t, "", options...) },
	} {
		servers := startServers("--tmpfs", "/data:size=2g,mode=1777")
		js := servers[0].patientStreams(t)
		createStream(t, js, jetstream.StreamConfig{Name: "LIMITED", MaxBytes: 60 << 20, Replicas: replicas})
		harness.WaitUpTo(t, waitTimeout, "the stream accepts messages", func() bool { return fill(js, 1, 1, always("LIMITED")) == nil })
		if err := fill(js, 5000, size, always("LIMITED")); err != nil {
			t.Errorf("%d replicas: a stream that fits: %v", replicas, err)
		}
		s := createStream(t, js, jetstream.StreamConfig{Name: "F", Replicas: replicas})
		assertRefused(t, fill(js, 1<<30, size, always("F")))
		testutil.Check(t, s.Purge(t.Context()))
		harness.WaitUpTo(t, waitTimeout, "the stream accepts messages again", func() bool { return fill(js, 100, size, always("F")) == nil })
		for _, server := range servers {
			server.assertRuns(t)
		}
	}
}
