package process_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A stream that keeps 8 MB has publishers that never pause, some with large messages, and a consumer. It refuses none
// of the messages, no replica fails, and each server frees the disk space of old messages and of its journal while the
// load continues.
func TestBusyReplicasFreeDiskSpace(t *testing.T) {
	if !*large {
		t.Skip("writes gigabytes: make random runs it")
	}
	const enough, most = 300 << 20, 150 << 20
	x := startTrio(t, "always")
	s := x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3, MaxBytes: 8 << 20})
	x.awaitCurrent()
	c, err := s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "d"})
	if err != nil {
		t.Fatal(err)
	}
	consuming, err := c.Consume(func(m jetstream.Msg) { _ = m.Ack() }, jetstream.PullMaxMessages(8)) // a lost acknowledgement only causes a redelivery
	if err != nil {
		t.Fatal(err)
	}
	defer consuming.Stop()

	var stored atomic.Int64
	var publishers sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer publishers.Wait()
	defer cancel()
	for i := range 40 {
		publishers.Go(func() {
			payload := make([]byte, []int{16 << 10, 900 << 10}[i%2])
			for ctx.Err() == nil {
				var refused *jetstream.APIError
				switch _, err := x.pinnedClients[i%3].Publish(context.Background(), "s.x", payload); {
				case err == nil:
					stored.Add(int64(len(payload)))
				case errors.As(err, &refused):
					t.Error(err)
					return
				default:
					awaitBacklog(ctx, x.pinnedClients[i%3])
				}
			}
		})
	}
	for sofar := int64(0); sofar <= enough; sofar = stored.Load() {
		harness.WaitUpTo(t, time.Minute, "more is stored", func() bool { return stored.Load() > sofar })
	}
	for i, dir := range x.Dirs {
		harness.WaitUpTo(t, time.Minute, fmt.Sprintf("N%d uses less than 150 MB", i+1), func() bool { return countBytes(dir) < most })
	}
	x.expectNoReplicaFailed()
}

// awaitBacklog returns once the stream has handled what was published before, or ctx is done. Publishers that
// continued after a timeout would add to a slow stream's backlog, until all responses are late and its inbox is full.
func awaitBacklog(ctx context.Context, js jetstream.JetStream) {
	for ctx.Err() == nil {
		if _, err := js.Stream(context.Background(), "S"); err == nil { // with the default timeout
			return
		}
	}
}

// expectNoReplicaFailed checks the logs of the running servers for replicas that had to be reopened.
func (x *trio) expectNoReplicaFailed() {
	x.t.Helper()
	for i, srv := range x.Servers {
		if _, line, found := strings.Cut(srv.Log(), "local replica failed"); found {
			x.t.Errorf("the replica of N%d has failed%.200s", i+1, line)
		}
	}
}

// countBytes returns the size of all files in a directory.
func countBytes(dir string) (n int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // files come and go
		}
		if info, err := d.Info(); err == nil {
			n += info.Size()
		}
		return nil
	})
	return n
}

// An atomic batch is one entry of the stream's log, and the size of an entry is limited. A batch above it is refused,
// and the stream continues. Whether the largest batch crosses a route within the election timeout depends on the
// host, so TestLargestBatchIsReplicated stores that one, in fake time.
func TestBatchTooLargeToReplicate(t *testing.T) {
	x := startTrio(t, "2m")
	x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3, AllowAtomicPublish: true})
	x.awaitCurrent()
	publishBatch := func(id string, messages int) (response string) {
		for i := 1; i <= messages && response == ""; i++ {
			m := nats.NewMsg("s.x")
			m.Data = make([]byte, 1000<<10)
			m.Header.Set("Nats-Batch-Id", id)
			m.Header.Set("Nats-Batch-Sequence", fmt.Sprint(i))
			if i == messages {
				m.Header.Set("Nats-Batch-Commit", "1")
			}
			reply, err := x.js.Conn().RequestMsg(m, 10*time.Second)
			if err != nil {
				return err.Error()
			}
			response = string(reply.Data)
		}
		return response
	}
	if response := publishBatch("large", 40); !strings.Contains(response, "atomic publish batch is too large: 24") {
		t.Errorf("a batch of 40 MB: %s", response)
	}
	if response := publishBatch("small", 2); !strings.Contains(response, `"seq":2,`) {
		t.Errorf("a batch of 2 MB: %s", response)
	}
	x.awaitCurrent()
	x.expectNoReplicaFailed()
}
