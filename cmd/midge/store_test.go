package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
)

// fillStore runs a server that stores ten messages in a directory, and stops it.
func fillStore(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	withServerOn(t, dir, func(ctx context.Context, js jetstream.JetStream) {
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
			t.Fatal(err)
		}
		for i := range 10 {
			if _, err := js.Publish(ctx, "s", fmt.Appendf(nil, "message %d", i)); err != nil {
				t.Fatal(err)
			}
		}
	})
	return dir
}

// withServerOn runs a server with the store_dir dir until use returns.
func withServerOn(t *testing.T, dir string, use func(context.Context, jetstream.JetStream)) {
	t.Helper()
	srv, err := server.NewServer(&server.Options{DontListen: true, JetStream: true, StoreDir: dir})
	if err != nil {
		t.Fatal(err)
	}
	srv.SetLogger(nil, false, false)
	srv.Start()
	defer srv.Shutdown()
	nc, err := nats.Connect("", nats.InProcessServer(srv))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	use(ctx, js)
}

// The check finds a flipped bit and reports the sequence number of the damaged message. The repair keeps the other
// messages.
func TestStoreCheckAndRepair(t *testing.T) {
	dir := fillStore(t)
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", dir}); status != 0 || !strings.Contains(p.out.String(), "10 messages") ||
		!strings.Contains(p.out.String(), "including removed messages") {
		t.Fatalf("a sound store: status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
	segments, err := filepath.Glob(filepath.Join(dir, "jetstream", "*", "S", "msgs", "*.seg"))
	if err != nil || len(segments) != 1 {
		t.Fatalf("segments %q, %v", segments, err)
	}
	data, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	data[strings.Index(string(data), "message 4")] ^= 1
	if err := os.WriteFile(segments[0], data, 0o600); err != nil {
		t.Fatal(err)
	}
	p = newTestProgram(nil)
	if status := p.run([]string{"store", "check", dir}); status != 1 || !strings.Contains(p.out.String(), "5") {
		t.Fatalf("a damaged store: status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
	p = newTestProgram(nil)
	if status := p.run([]string{"store", "repair", dir}); status != 0 || !strings.Contains(p.out.String(), "1 messages are lost: [5]") {
		t.Fatalf("repair: status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
	p = newTestProgram(nil)
	if status := p.run([]string{"store", "check", dir}); status != 0 || !strings.Contains(p.out.String(), "9 messages") {
		t.Fatalf("after repair: status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
}

// Repair accounts for every sequence that a truncated segment costs: it is either lost or skipped. [J-67]
func TestRepairReportsSkippedSequences(t *testing.T) {
	for _, c := range []struct {
		name          string
		hasCheckpoint bool
		cutInHeader   bool
		lastKnownSeq  uint64
		want          string
	}{
		{name: "after a crash", lastKnownSeq: 6, want: "is cut short"},
		{name: "after a clean shutdown", hasCheckpoint: true, lastKnownSeq: 10, want: "missing at offset 0, 0 bytes, lost 7-10\n"},
		{name: "in the header, after a crash", cutInHeader: true, want: "are skipped"},
		{name: "in the header, after a clean shutdown", cutInHeader: true, hasCheckpoint: true, lastKnownSeq: 10, want: "10 messages are lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := fillStore(t)
			msgs := filepath.Join(dir, "jetstream", "$G", "S", "msgs")
			segment := filepath.Join(msgs, format.SegmentName(1))
			data, err := os.ReadFile(segment)
			size := strings.Index(string(data), "message 6")
			if c.cutInHeader {
				size = 10
			}
			if !c.hasCheckpoint {
				err = errors.Join(err, os.Remove(filepath.Join(msgs, format.CheckpointName)))
			}
			err = errors.Join(err, os.Truncate(segment, int64(size)))
			if err != nil {
				t.Fatal(err)
			}
			p := newTestProgram(nil)
			if status := p.run([]string{"store", "repair", dir}); status != 0 || !strings.Contains(p.out.String(), c.want) {
				t.Fatalf("status %d, want %q in\n%s%s", status, c.want, p.out.String(), p.errs.String())
			}
			var skipped uint64
			if _, rest, found := strings.Cut(p.out.String(), "the next "); found {
				if _, err := fmt.Sscanf(rest, "%d sequences are skipped", &skipped); err != nil {
					t.Fatal(err)
				}
			}
			withServerOn(t, dir, func(ctx context.Context, js jetstream.JetStream) {
				if ack, err := js.Publish(ctx, "s", nil); err != nil || ack.Sequence != c.lastKnownSeq+skipped+1 {
					t.Errorf("the next publish gets %+v, %v after\n%s", ack, err, p.out.String())
				}
			})
		})
	}
}

// Repair does not touch replicas or the journal. After an offline repair they would look intact, and a replica that
// then became the leader would hide messages that the other replicas still have. [J-66]
func TestRepairLeavesReplicatedStoresAlone(t *testing.T) {
	for _, what := range []string{"replica", "journal"} {
		t.Run(what, func(t *testing.T) {
			dir := fillStore(t)
			stream := filepath.Join(dir, "jetstream", "$G", "S")
			m, _, err := layout.ReadStreamFile(vfs.OS{}, stream)
			if err != nil {
				t.Fatal(err)
			}
			msgs := filepath.Join(stream, "msgs")
			if what == "replica" {
				err = layout.WriteStream(vfs.OS{}, stream, m.StreamMeta, "G")
			} else {
				journal := filepath.Join(layout.StandalonePlace.Dir(dir), "cluster", "journal")
				err = errors.Join(os.MkdirAll(filepath.Dir(journal), 0o700), os.Rename(msgs, journal))
				msgs = journal
			}
			segment := filepath.Join(msgs, format.SegmentName(1))
			err = errors.Join(err, os.Truncate(segment, format.DataStart+100))
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range []struct {
				command string
				status  int
			}{{"check", 1}, {"repair", 1}, {"check", 1}} {
				p := newTestProgram(nil)
				if status := p.run([]string{"store", c.command, dir}); status != c.status || !strings.Contains(p.out.String(), replicaAdvice) {
					t.Fatalf("%s: status %d\n%s%s", c.command, status, p.out.String(), p.errs.String())
				}
			}
		})
	}
}

// Neither check nor repair reports a damaged configuration as repaired, or advises running repair for it. [J-68]
func TestDamagedConfigurationIsReported(t *testing.T) {
	for _, name := range []string{"stream.meta", filepath.Join("consumers", "C.meta")} {
		dir := fillStore(t)
		path := filepath.Join(dir, "jetstream", "$G", "S", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, format.EncodeMeta(1, []byte("{}"))[:20], 0o600)); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"check", "repair"} {
			p := newTestProgram(nil)
			if status := p.run([]string{"store", command, dir}); status != 1 || !strings.Contains(p.out.String(), metadataAdvice) {
				t.Errorf("%s of %s: status %d\n%s%s", command, name, status, p.out.String(), p.errs.String())
			}
		}
	}
}

// The store of a running server is not reported as damaged.
func TestStoreInUse(t *testing.T) {
	dir := fillStore(t)
	unlock, err := vfs.OS{}.Lock(filepath.Join(dir, "jetstream", "$G", "S", "msgs"))
	if err != nil {
		t.Fatal(err)
	}
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", dir}); status != 1 || !strings.Contains(p.errs.String(), "stop the server first") {
		t.Errorf("status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
	if err := unlock(); err != nil {
		t.Fatal(err)
	}
}

// A store_dir that has no streams has no damage either.
func TestStoreWithoutStreams(t *testing.T) {
	dir := t.TempDir()
	withServerOn(t, dir, func(context.Context, jetstream.JetStream) {})
	account := filepath.Join(dir, "jetstream", "APP")
	if err := os.MkdirAll(account, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"check", "repair"} {
		for _, d := range []string{dir, filepath.Dir(account), account} {
			p := newTestProgram(nil)
			if status := p.run([]string{"store", command, d}); status != 0 || !strings.HasSuffix("\n"+p.out.String(), "\n0 streams, 0 with problems\n") {
				t.Errorf("%s %s: status %d\n%s%s", command, d, status, p.out.String(), p.errs.String())
			}
		}
	}
}

// What an interrupted removal has left of a deleted stream is mentioned, but is no damage.
func TestLeftoversOfDeletedStreamAreNoDamage(t *testing.T) {
	dir := fillStore(t)
	if err := layout.MarkDeleted(vfs.OS{}, filepath.Join(dir, "jetstream", "$G", "S")); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"check", "repair"} {
		p := newTestProgram(nil)
		status := p.run([]string{"store", command, dir})
		isMentioned := strings.Contains(p.out.String(), "S: left by the interrupted removal")
		if status != 0 || !isMentioned || !strings.Contains(p.out.String(), "0 streams, 0 with problems") {
			t.Errorf("%s: status %d\n%s%s", command, status, p.out.String(), p.errs.String())
		}
	}
}

// A copy among such leftovers is not served, so it must not pass for sound.
func TestCopyAmongLeftoversIsAProblem(t *testing.T) {
	dir := fillStore(t)
	stream := filepath.Join(dir, "jetstream", "$G", "S")
	configFile := filepath.Join(stream, layout.StreamFile+".meta")
	config, err := os.ReadFile(configFile)
	err = errors.Join(err, layout.MarkDeleted(vfs.OS{}, stream), layout.MarkClearing(vfs.OS{}, stream), os.WriteFile(configFile, config, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"check", "repair"} {
		p := newTestProgram(nil)
		if status := p.run([]string{"store", command, dir}); status != 1 || !strings.Contains(p.out.String(), "copy the stream again") {
			t.Errorf("%s: status %d\n%s%s", command, status, p.out.String(), p.errs.String())
		}
	}
}

// A directory without a store is an error.
func TestStoreCommandWithoutStore(t *testing.T) {
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", t.TempDir()}); status != 1 || !strings.Contains(p.errs.String(), "no streams in") {
		t.Errorf("status %d, %s", status, p.errs.String())
	}
}

// Repair changes nothing in a sound stream that was closed cleanly, even if the stream would skip sequences after a
// crash.
func TestRepairSkipsNothingAfterCleanShutdown(t *testing.T) {
	dir := t.TempDir()
	for want := uint64(1); want <= 3; want++ {
		withServerOn(t, dir, func(ctx context.Context, js jetstream.JetStream) {
			if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", PersistMode: jetstream.AsyncPersistMode}); err != nil {
				t.Fatal(err)
			}
			if ack, err := js.Publish(ctx, "S", nil); err != nil || ack.Sequence != want {
				t.Fatalf("publish %d gets %+v, %v", want, ack, err)
			}
		})
		p := newTestProgram(nil)
		if status := p.run([]string{"store", "repair", dir}); status != 0 || strings.Contains(p.out.String(), "skipped") {
			t.Fatalf("status %d\n%s%s", status, p.out.String(), p.errs.String())
		}
	}
}

// The history of failures is checked, but it is no stream.
func TestStoreCheckWithHistory(t *testing.T) {
	dir := fillStore(t)
	history := filepath.Join(layout.StandalonePlace.Dir(dir), "history")
	failOnErrors(t, os.RemoveAll(history), os.CopyFS(history, os.DirFS(filepath.Join(dir, "jetstream", "$G", "S", "msgs"))))
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", dir}); status != 0 || !strings.HasSuffix(p.out.String(), "\n1 stream, 0 with problems\n") {
		t.Errorf("status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
}

// A stream is checked even if its directories are not what they should be, and repair leaves them as they are. [J-68]
func TestMissingDirectoriesAreReported(t *testing.T) {
	putFile := func(path string) error { return os.WriteFile(path, []byte("x"), 0o600) }
	for name, c := range map[string]struct {
		dir     string
		replace func(path string) error
		want    string
	}{
		"no messages":        {"msgs", func(string) error { return nil }, "msgs is missing"},
		"emptied messages":   {"msgs", func(path string) error { return os.Mkdir(path, 0o700) }, "msgs has lost its files"},
		"file for messages":  {"msgs", putFile, "msgs does not lead to a directory"},
		"broken link":        {"msgs", func(path string) error { return os.Symlink("unmounted", path) }, "msgs does not lead to a directory"},
		"file for consumers": {"consumers", putFile, "consumers: not a directory"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := fillStore(t)
			path := filepath.Join(dir, "jetstream", "$G", "S", c.dir)
			failOnErrors(t, os.RemoveAll(path), c.replace(path))
			for _, command := range []string{"repair", "check"} {
				expectStoreCommand(t, command, dir, 1, c.want)
				expectStoreCommand(t, command, dir, 1, "1 stream, 1 with problems")
			}
		})
	}
}

// The consumer's file has the same name as a stream's.
func TestConsumerNamedStreamIsNoStream(t *testing.T) {
	dir := fillStore(t)
	withServerOn(t, dir, func(ctx context.Context, js jetstream.JetStream) {
		_, err := js.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "stream"})
		failOnErrors(t, err)
	})
	expectStoreCommand(t, "check", dir, 0, "1 stream, 0 with problems")
}
