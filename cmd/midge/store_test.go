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

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
)

// fillStore runs a server that stores ten messages in a directory, and stops it.
func fillStore(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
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
	if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		if _, err := js.Publish(ctx, "s", fmt.Appendf(nil, "message %d", i)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The check finds a flipped bit and reports the sequence number of the damaged message. The repair keeps the other
// messages.
func TestStoreCheckAndRepair(t *testing.T) {
	dir := fillStore(t)
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", dir}); status != 0 || !strings.Contains(p.out.String(), "10 messages") {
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
				journal := filepath.Join(dir, "cluster", "journal")
				err = errors.Join(os.MkdirAll(filepath.Dir(journal), 0o700), os.Rename(msgs, journal))
				msgs = journal
			}
			segment := filepath.Join(msgs, format.SegmentName(1))
			if err = errors.Join(err, os.Truncate(segment, format.DataStart+100)); err != nil {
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

// A directory without a store is an error.
func TestStoreCommandWithoutStore(t *testing.T) {
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", t.TempDir()}); status != 1 || !strings.Contains(p.errs.String(), "no streams in") {
		t.Errorf("status %d, %s", status, p.errs.String())
	}
}
