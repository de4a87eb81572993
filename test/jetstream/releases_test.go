package jetstream_test

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// testdata/releases has an archive of what each release has stored: a standalone server's store, the backups of its
// streams, and the stores of a cluster. To add one:
//
//	MIDGE_TEST_BIN=/path/to/midge go test ./test/jetstream -run TestRecordRelease -release 0.7.0
//
// The archives from 0.6.0-full on also have what fillState stores.
var releaseToRecord = flag.String("release", "", "record the stores of the binary in MIDGE_TEST_BIN as those of this release")

// firstRelease has no replication: one server of a cluster serves all streams.
const firstRelease = "0.1.0"

// sampleStreams are the streams of each store, in the order in which they are restored.
var sampleStreams = []string{"S", "KV_B", "SOURCED"}

type recordedBackup struct {
	About  restoreRequest
	Chunks [][]byte
}

// releaseCluster returns unstarted servers with the stores under dir. Their account reaches its own API as FAR.API too.
func releaseCluster(t *testing.T, dir string, size int) *jsCluster {
	s := &jsCluster{
		t: t, alone: size == 1, servers: make([]harness.Server, size), clients: make([]jetstream.JetStream, size), conns: make([]*nats.Conn, size),
	}
	for i := range size {
		s.dirs = append(s.dirs, filepath.Join(dir, fmt.Sprintf("%d-of-%d", i+1, size)))
	}
	return s
}

func (s *jsCluster) startAllWith(start harness.Starter, edit ...string) {
	edit = append(edit, "users: [{user: a,", `mappings { "FAR.API.>": "$JS.API.>" }, users: [{user: a,`)
	for i := range s.servers {
		s.attach(i, start(s.t, strings.NewReplacer(edit...).Replace(s.config(i))))
	}
}

func TestRecordRelease(t *testing.T) {
	if *releaseToRecord == "" {
		t.Skip("it needs -release")
	}
	dir := t.TempDir()
	for _, size := range []int{1, 3} {
		s := releaseCluster(t, dir, size)
		s.extraConfig = stateConfig
		s.startAllWith(harness.StartBinary)
		s.awaitAllHealthy()
		s.fillSample(size)
		s.fillState(size)
		if size == 1 {
			for _, name := range sampleStreams {
				var b recordedBackup
				b.About, b.Chunks = backup(t, s.conns[0], name)
				check(t, os.WriteFile(filepath.Join(dir, name+".json"), must[[]byte](t)(json.Marshal(b)), 0o600))
			}
		}
		for i := range s.servers {
			s.stop(i)
		}
	}
	check(t, os.WriteFile(filepath.Join(dir, recordedAtFile), must[[]byte](t)(time.Now().UTC().MarshalText()), 0o600))
	file := must[*os.File](t)(os.Create(filepath.Join("testdata", "releases", *releaseToRecord+".tgz")))
	compressed := must[*gzip.Writer](t)(gzip.NewWriterLevel(file, gzip.BestCompression))
	archive := tar.NewWriter(compressed)
	check(t, archive.AddFS(os.DirFS(dir)))
	check(t, archive.Close())
	check(t, compressed.Close())
	check(t, file.Close())
}

// fillSample stores what expectSample looks for.
func (s *jsCluster) fillSample(replicas int) {
	t, js := s.t, s.clients[0]
	ctx := t.Context()
	retry(t, "S is created", func(ctx context.Context) error {
		return errOf(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Replicas: replicas}))
	})
	for seq := 1; seq <= 6; seq++ {
		retry(t, "a message is stored", func(ctx context.Context) error {
			return errOf(js.Publish(ctx, "S", fmt.Append(nil, seq), jetstream.WithMsgID(fmt.Sprint("id", seq))))
		})
	}
	stream := must[jetstream.Stream](t)(js.Stream(ctx, "S"))
	check(t, stream.DeleteMsg(ctx, 5))
	must[jetstream.Consumer](t)(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckWait: time.Second}))
	for seq := 1; seq <= 4; seq++ {
		m := s.pullSample()
		if seq%2 == 1 {
			check(t, m.AckSync(nats.AckWait(timeout)))
		}
	}
	bucket := must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: replicas}))
	for _, value := range []string{"red", "green"} {
		must[uint64](t)(bucket.PutString(ctx, "colour", value))
	}
	from := &jetstream.StreamSource{Name: "S", External: &jetstream.ExternalStream{APIPrefix: "FAR.API"}}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "SOURCED", Replicas: replicas, Sources: []*jetstream.StreamSource{from}}))
	s.expectStored("SOURCED", 5, "6")
}

func (s *jsCluster) pullSample() *nats.Msg {
	return must[*nats.Msg](s.t)(s.conns[0].Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, timeout))
}

// expectStored waits for a message, and checks its body.
func (s *jsCluster) expectStored(name string, seq uint64, body string) {
	s.t.Helper()
	m := eventually(s.t, fmt.Sprintf("%s has message %d", name, seq), func() (*jetstream.RawStreamMsg, error) {
		stream, err := s.clients[0].Stream(s.t.Context(), name)
		if err != nil {
			return nil, err
		}
		return stream.GetMsg(s.t.Context(), seq)
	})
	if string(m.Data) != body {
		s.t.Errorf("message %d of %s is %q, want %q", seq, name, m.Data, body)
	}
}

// expectSample checks the messages under each of several leaders, the consumer's state, and that the source goes on
// after the messages that it has.
func (s *jsCluster) expectSample(replicas int) {
	t, js := s.t, s.clients[0]
	ctx := t.Context()
	for leader := range replicas {
		if replicas > 1 {
			s.leaderOf("S", replicas)
			s.moveLeaderTo("S", leader)
		}
		for _, seq := range []uint64{1, 2, 3, 4, 6} {
			s.expectStored("S", seq, fmt.Sprint(seq))
		}
		s.expectMessages("S", 5)
	}
	s.expectStored("KV_B", 2, "green")
	c := must[jetstream.Consumer](t)(js.Consumer(ctx, "S", "C")).CachedInfo()
	if c.NumAckPending != 2 || c.NumPending != 1 || c.AckFloor.Stream != 1 || c.Delivered.Consumer != 4 {
		t.Errorf("the consumer is at %+v", c)
	}
	unacknowledged := map[string]bool{"2": true, "4": true, "6": true}
	for range len(unacknowledged) {
		m := s.pullSample()
		if !unacknowledged[string(m.Data)] || m.Header.Get(jetstream.MsgIDHeader) != "id"+string(m.Data) {
			t.Errorf("the consumer delivers %q with %v", m.Data, m.Header)
		}
		delete(unacknowledged, string(m.Data))
		check(t, m.AckSync(nats.AckWait(timeout)))
	}
	must[*jetstream.PubAck](t)(js.Publish(ctx, "S", []byte("7")))
	s.expectStored("SOURCED", 6, "7")
}

// What any release has stored opens whole: a standalone server's store, a cluster's after a full stop, and backups.
// [J-120] [JC-115]
func TestStoresOfReleasesOpen(t *testing.T) {
	t.Parallel()
	for _, release := range []string{firstRelease, "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			unpack(t, filepath.Join("testdata", "releases", release+".tgz"), dir)
			for _, size := range []int{1, 3} {
				t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
					s := releaseCluster(t, dir, size)
					s.startAllWith(harness.StartEmbedded)
					s.awaitAllHealthy()
					if release == firstRelease {
						size = 1
					}
					s.expectSample(size)
				})
			}
			t.Run("backups", func(t *testing.T) {
				s := releaseCluster(t, t.TempDir(), 1)
				s.startAllWith(harness.StartEmbedded)
				for _, name := range sampleStreams {
					var b recordedBackup
					check(t, json.Unmarshal(must[[]byte](t)(os.ReadFile(filepath.Join(dir, name+".json"))), &b))
					restore(t, s.conns[0], name, b.About, b.Chunks)
				}
				s.expectSample(1)
			})
		})
	}
}
