package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// A server overwrites the pid and ports files that an earlier process left behind, but never an unrelated file with the
// same name. At shutdown it does not remove a ports file that another server has written; a server in another container
// may have the same process id. [C-13]
func TestOthersFilesAreNotReplaced(t *testing.T) {
	dir := t.TempDir()
	ports := filepath.Join(dir, fmt.Sprintf("%s_%d.ports", filepath.Base(os.Args[0]), os.Getpid()))
	pid := filepath.Join(dir, "pid")
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string {
		t.Helper()
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	run := func(meanwhile func()) error {
		t.Helper()
		s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, PortsFileDir: dir, PidFile: pid, NoLog: true, NoSigs: true})
		if err != nil {
			t.Fatal(err)
		}
		s.Start()
		defer s.Shutdown()
		meanwhile()
		return s.StartError()
	}
	write(pid, "4711\n")
	write(ports, `{"nats":["nats://127.0.0.1:1"]}`)
	if err := run(func() {
		if read(pid) != fmt.Sprint(os.Getpid()) || !strings.Contains(read(ports), "nats://127.0.0.1:") {
			t.Errorf("the files hold %q and %q", read(pid), read(ports))
		}
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(ports); !os.IsNotExist(err) {
		t.Errorf("the server has ended, its ports file: %v", err)
	}
	const other = `{"nats":["nats://127.0.0.1:2"]}`
	if err := run(func() { write(ports, other) }); err != nil || read(ports) != other {
		t.Errorf("another server's ports file holds %q, %v", read(ports), err)
	}
	write(ports, `{"users":["ann"]}`)
	if err := run(func() {}); err != nil || read(ports) != `{"users":["ann"]}` {
		t.Errorf("a file that only has the name of a ports file holds %q, %v", read(ports), err)
	}
	write(pid, "listen: 4222")
	if err := run(func() {}); err == nil || !strings.Contains(err.Error(), "is not a pid file") || read(pid) != "listen: 4222" {
		t.Errorf("a configuration named as pid file holds %q, %v", read(pid), err)
	}
}

// A reload writes the pid and ports files at their new paths, and removes the old ports file. [C-13]
func TestReloadMovesPidAndPortsFiles(t *testing.T) {
	before, after := t.TempDir(), t.TempDir()
	opts := server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, PortsFileDir: before, PidFile: filepath.Join(before, "pid")}
	s := harness.StartWithOptions(t, &opts)
	opts.PortsFileDir, opts.PidFile = after, filepath.Join(after, "pid")
	if err := s.ReloadOptions(&opts); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(opts.PidFile); err != nil || string(text) != fmt.Sprint(os.Getpid()) {
		t.Errorf("the new pid file holds %q, %v", text, err)
	}
	name := fmt.Sprintf("%s_%d.ports", filepath.Base(os.Args[0]), os.Getpid())
	if text, err := os.ReadFile(filepath.Join(after, name)); err != nil || !strings.Contains(string(text), s.ClientURL()) {
		t.Errorf("the new ports file holds %q, %v", text, err)
	}
	if _, err := os.Stat(filepath.Join(before, name)); !os.IsNotExist(err) {
		t.Errorf("the old ports file was not removed: %v", err)
	}
	s.Shutdown()
	if _, err := os.Stat(filepath.Join(after, name)); !os.IsNotExist(err) {
		t.Errorf("the new ports file was not removed at shutdown: %v", err)
	}
}
