package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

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

// A flipped bit is found, named by its sequence, and repaired without the other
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

// A directory without a store is an error.
func TestStoreOfNothing(t *testing.T) {
	p := newTestProgram(nil)
	if status := p.run([]string{"store", "check", t.TempDir()}); status != 1 || !strings.Contains(p.errs.String(), "no streams in") {
		t.Errorf("status %d, %s", status, p.errs.String())
	}
}
