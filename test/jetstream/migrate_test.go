package jetstream_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// midge, started on a nats-server's store, has all that this server has after its own restart, including the
// consumers' positions. After a kill, old releases bring back deleted messages; midge need not. nats-server's files
// stay unchanged.
func TestMigrationFromNATSServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		seed, _ := testutil.SeedRange(1)
		for _, killed := range []bool{false, true} {
			t.Run(fmt.Sprintf("killed %v, seed %d", killed, seed), func(t *testing.T) {
				config := withStreams(t)
				old := start(t, config)
				ctx, js := open(t, old)
				f := &filler{t: t, ctx: ctx, js: js, rng: rand.New(rand.NewPCG(seed, 11))}
				for range 6 {
					f.stream()
				}
				before := inventory(t, js.Conn())
				if killed {
					harness.Kill(t, old)
				} else {
					old.Stop(t)
				}
				dir := strings.Split(config, `"`)[1]
				files := contents(t, dir)
				again := t.TempDir()
				check(t, os.CopyFS(again, os.DirFS(dir)))
				old = start(t, fmt.Sprintf("jetstream { store_dir: %q }", again))
				want := inventory(t, harness.Connect(t, old))
				for name, s := range want { // after a kill, nats-server may bring back deleted messages
					maps.DeleteFunc(s.messages, func(seq uint64, _ string) bool { return killed && before[name].messages[seq] == "" })
				}
				srv := harness.StartBinary(t, config)
				got := inventory(t, harness.Connect(t, srv))
				compareInventories(t, want, got, killed)
				for name, text := range files {
					if now, err := os.ReadFile(name); err != nil || string(now) != text {
						t.Errorf("the original file %s is changed or gone: %v", name, err)
					}
				}
			})
		}
	})
}

// contents reads the files that a nats-server has left.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	check(t, filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(name)
		files[name] = string(text)
		return err
	}))
	return files
}

// streamInventory is what a server says of one stream.
type streamInventory struct {
	first     uint64
	last      uint64
	limited   bool              // in messages or bytes
	messages  map[uint64]string // subject, time, header and payload
	consumers map[string]string // positions; the counts of 2.9 can be off by one
}

// inventory asks a server for everything that it has stored.
func inventory(t *testing.T, nc *nats.Conn) map[string]streamInventory {
	t.Helper()
	ctx := t.Context()
	js := must[jetstream.JetStream](t)(jetstream.New(nc))
	all := map[string]streamInventory{}
	names := js.StreamNames(ctx)
	for name := range names.Name() {
		s := must[jetstream.Stream](t)(js.Stream(ctx, name))
		st := s.CachedInfo().State
		cfg := s.CachedInfo().Config
		have := streamInventory{
			first: st.FirstSeq, last: st.LastSeq, limited: cfg.MaxMsgs > 0 || cfg.MaxBytes > 0, messages: map[uint64]string{}, consumers: map[string]string{},
		}
		for seq := max(st.FirstSeq, 1); seq <= st.LastSeq; seq++ {
			m, err := s.GetMsg(ctx, seq)
			if errors.Is(err, jetstream.ErrMsgNotFound) {
				continue
			}
			check(t, err)
			have.messages[seq] = fmt.Sprint(m.Subject, m.Time.UnixNano(), m.Header, string(m.Data))
		}
		consumers := s.ListConsumers(ctx)
		for c := range consumers.Info() {
			have.consumers[c.Name] = fmt.Sprintf("delivered %d/%d, floor %d/%d, %d outstanding", c.Delivered.Consumer, c.Delivered.Stream,
				c.AckFloor.Consumer, c.AckFloor.Stream, c.NumAckPending)
		}
		check(t, consumers.Err())
		all[name] = have
	}
	check(t, names.Err())
	return all
}

func compareInventories(t *testing.T, want, got map[string]streamInventory, killed bool) {
	t.Helper()
	for name, w := range want {
		g, ok := got[name]
		if !ok {
			t.Errorf("there is no stream %s", name)
			continue
		}
		for seq, m := range w.messages {
			if killed && w.limited && seq < g.first {
				continue // it was discarded for a message that came back
			}
			if g.messages[seq] != m {
				t.Errorf("%s: message %d is %.200q, want %.200q", name, seq, g.messages[seq], m)
			}
		}
		if g.last < w.last || (!killed && (g.last != w.last || len(g.messages) != len(w.messages))) {
			t.Errorf("%s: %d messages up to %d, want %d up to %d", name, len(g.messages), g.last, len(w.messages), w.last)
		}
		for c, position := range w.consumers {
			if (g.consumers[c] != position && !killed) || g.consumers[c] == "" {
				t.Errorf("%s > %s: %q, want %q", name, c, g.consumers[c], position)
			}
		}
	}
}

// A queue that nats-server has mirrored and sourced has consumers for that, and midge replaces them with its own, so
// that the queue empties. [J-27] [J-93]
func TestMigratedQueueWithSources(t *testing.T) {
	config := withStreams(t)
	old := harness.StartNATSServer(t, harness.CurrentNATS, config)
	ctx, js := open(t, old)
	sent := 0
	send := func() {
		for range 5 {
			must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("job.%d", sent), fmt.Append(nil, sent)))
			sent++
		}
	}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"job.>"}, Retention: jetstream.WorkQueuePolicy}))
	from := &jetstream.StreamSource{Name: "JOBS"}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ARCHIVE", Sources: []*jetstream.StreamSource{from}}))
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: from}))
	send()
	arrived := func() {
		t.Helper()
		for _, name := range []string{"ARCHIVE", "MIRROR"} {
			awaitSourced(ctx, t, must[jetstream.Stream](t)(js.Stream(ctx, name)), "job", sent)
		}
	}
	arrived()
	empty := func() bool { return countMessages(ctx, t, js, "JOBS") == 0 }
	harness.WaitUntil(t, "the queue is empty", empty)
	old.Stop(t)
	ctx, js = open(t, harness.StartBinary(t, config))
	send()
	arrived()
	harness.WaitUntil(t, "the queue is empty again", empty)
}
