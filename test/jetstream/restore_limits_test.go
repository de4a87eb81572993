package jetstream_test

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// tryRestore returns why a restore is refused, "" if it is not.
func tryRestore(nc *nats.Conn, cfg jetstream.StreamConfig, chunks [][]byte) (refusal string, err error) {
	var response struct {
		Subject string `json:"deliver_subject"`
		Error   struct{ Description string }
	}
	request, err := json.Marshal(map[string]any{"config": cfg})
	if err != nil {
		return "", err
	}
	response.Subject = "$JS.API.STREAM.RESTORE." + cfg.Name
	for _, body := range append(append([][]byte{request}, chunks...), nil) {
		m, err := nc.Request(response.Subject, body, timeout)
		if err == nil && len(m.Data) > 0 {
			err = json.Unmarshal(m.Data, &response)
		}
		if err != nil || response.Error.Description != "" {
			return response.Error.Description, err
		}
	}
	return "", nil
}

// Restores that run at once on different servers do not pass the account's limits together, and each
// replica counts. The account may have 2 MB on disk and 1 MB in memory. [J-121] [JC-60]
func TestRestoresInAClusterShareTheLimits(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		js := s.clients[0]
		must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))
		for range 6 {
			must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", make([]byte, 100_000)))
		}
		_, chunks := backup(t, s.conns[0], "S")
		check(t, js.DeleteStream(t.Context(), "S"))

		for round, c := range []struct {
			config      jetstream.StreamConfig
			least, most int64
		}{
			{jetstream.StreamConfig{}, 1, 3},
			{jetstream.StreamConfig{MaxBytes: 1_500_000}, 1, 1},
			{jetstream.StreamConfig{Replicas: 3}, 0, 1},
			{jetstream.StreamConfig{Storage: jetstream.MemoryStorage}, 0, 1},
			{jetstream.StreamConfig{Storage: jetstream.MemoryStorage, Replicas: 3}, 0, 0},
		} {
			var restored atomic.Int64
			var all sync.WaitGroup
			for i := range 5 {
				all.Go(func() {
					cfg := c.config
					cfg.Name = fmt.Sprint("S", round, "_", i)
					if refusal, err := tryRestore(s.conns[i%3], cfg, chunks); err != nil {
						t.Error(err)
					} else if refusal == "" {
						restored.Add(1)
					}
				})
			}
			all.Wait()
			if n := restored.Load(); n < c.least || n > c.most {
				t.Errorf("round %d: %d of 5 were restored, want %d to %d", round, n, c.least, c.most)
			}
			s.await("an empty account", func() error {
				for name := range js.StreamNames(t.Context()).Name() {
					if err := js.DeleteStream(t.Context(), name); err != nil {
						return err
					}
				}
				info, err := js.AccountInfo(t.Context())
				if err == nil && (info.Streams != 0 || info.Store+info.Memory != 0) {
					err = fmt.Errorf("%+v", info.Tier)
				}
				return err
			})
		}
		if refusal, err := tryRestore(s.conns[0], jetstream.StreamConfig{Name: "S", Replicas: 3}, chunks); refusal != "" || err != nil {
			t.Fatalf("one restore that fits: %s, %v", refusal, err)
		}
		s.awaitPeers("S", 3)
	})
}
