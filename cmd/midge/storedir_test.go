package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness/freeport"
)

// midgeCommand returns a command that runs midge in a process of its own.
func midgeCommand(t *testing.T, env []string, args ...string) *exec.Cmd {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), processTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, exe, args...)
	cmd.Env = append(append(os.Environ(), runAsMidgeEnvVar+"=1"), env...)
	return cmd
}

// storeFirstMessage creates a stream, and checks that a message published to it gets sequence number 1.
func storeFirstMessage(t *testing.T, url string, storage nats.StorageType) error {
	t.Helper()
	nc, err := nats.Connect(url, nats.Timeout(processTimeout))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, _ := nc.JetStream(nats.MaxWait(processTimeout))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Storage: storage}); err != nil {
		return err
	}
	ack, err := js.Publish("S", nil)
	if err == nil && ack.Sequence != 1 {
		t.Errorf("the first message has sequence number %d", ack.Sequence)
	}
	return err
}

// Servers that start at the same time without a store_dir each get a directory. [E-3]
func TestParallelServersWithoutStoreDir(t *testing.T) {
	t.Parallel()
	env := []string{"TMPDIR=" + t.TempDir()}
	servers := make([]*serverProcess, 4)
	var started sync.WaitGroup
	for i := range servers {
		started.Go(func() { servers[i] = startProcess(t, env, "-js", "-a", "127.0.0.1", "-p", "-1") })
	}
	started.Wait()
	if t.Failed() {
		return
	}
	for _, p := range servers {
		if err := storeFirstMessage(t, p.ready.Client, nats.FileStorage); err != nil {
			t.Error(err)
		}
		p.signalAndWait(t, syscall.SIGTERM)
	}
}

// Servers without a store_dir find their streams again, in whatever order they start. One whose streams another server
// has taken does not start. [E-3]
func TestServersFindTheirDefaultStoreDirs(t *testing.T) {
	t.Parallel()
	env := []string{"TMPDIR=" + t.TempDir()}
	args := func(port string) []string { return []string{"-js", "-a", "127.0.0.1", "-p", port} }
	var ports []string
	for range 3 {
		port, err := freeport.Next()
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, strconv.Itoa(port))
	}
	// run starts servers in order, checks that each has its own stream with as many messages, and stops them.
	run := func(numStored uint64, ports ...string) {
		t.Helper()
		for _, port := range ports {
			p := startProcess(t, env, args(port)...)
			defer p.signalAndWait(t, syscall.SIGTERM)
			nc, err := nats.Connect(p.ready.Client, nats.Timeout(processTimeout))
			if err != nil {
				t.Fatal(err)
			}
			js, _ := nc.JetStream(nats.MaxWait(processTimeout))
			_, err = js.AddStream(&nats.StreamConfig{Name: "S", Description: port})
			ack, failed := js.Publish("S", nil)
			nc.Close()
			if err != nil || failed != nil || ack.Sequence != numStored+1 {
				t.Errorf("port %s: %+v, %v, %v", port, ack, err, failed)
			}
		}
	}
	run(0, ports[0], ports[1], "-1")
	run(1, ports[1], ports[0], "-1")

	other := startProcess(t, env, args(ports[2])...)
	defer other.signalAndWait(t, syscall.SIGTERM)
	if out, err := midgeCommand(t, env, args(ports[0])...).CombinedOutput(); err == nil || !strings.Contains(string(out), "its own store_dir") {
		t.Errorf("%v\n%s", err, out)
	}
}

// If the default store directory cannot be created, memory streams work and file streams are refused.
func TestMemoryStreamsWithoutStoreDir(t *testing.T) {
	t.Parallel()
	p := startProcess(t, []string{"TMPDIR=" + os.DevNull}, "-js", "-a", "127.0.0.1", "-p", "-1")
	defer p.signalAndWait(t, syscall.SIGTERM)
	if err := storeFirstMessage(t, p.ready.Client, nats.FileStorage); err == nil || !strings.Contains(err.Error(), "set store_dir") {
		t.Errorf("file stream: %v", err)
	}
	if err := storeFirstMessage(t, p.ready.Client, nats.MemoryStorage); err != nil {
		t.Errorf("memory stream: %v", err)
	}
}

// A server does not start if it may not write to a directory of its store, whether or not -sd names the store.
func TestUnwritableStore(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	isRoot := os.Getuid() == 0
	if isRoot && runtime.GOOS != "linux" {
		t.Skip("root may write everywhere")
	}
	for _, locked := range []string{"nats", "nats/jetstream", "nats/jetstream/$G"} {
		dir := t.TempDir()
		for _, name := range []string{".", "nats", "nats/jetstream", "nats/jetstream/$G"} {
			os.Mkdir(filepath.Join(dir, name), 0o777)
			os.Chmod(filepath.Join(dir, name), 0o777)
		}
		if locked == "nats" { // it need not be writable around a volume
			os.RemoveAll(filepath.Join(dir, "nats/jetstream"))
		}
		os.Chmod(filepath.Join(dir, locked), 0o555)
		for _, flag := range []string{"-sd=nats", "-js"} {
			cmd := midgeCommand(t, []string{"TMPDIR=."}, "-js", "-a", "127.0.0.1", "-p", "-1", flag)
			cmd.Dir = dir
			if isRoot {
				// The other user may not search the parents of the test's directories, so reach them through /proc.
				open, err := os.Open(dir)
				if err != nil {
					t.Fatal(err)
				}
				defer open.Close()
				cmd.Path, cmd.Dir = "/proc/self/exe", "/proc/self/fd/"+strconv.Itoa(int(open.Fd()))
				cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
			}
			out, err := cmd.CombinedOutput()
			if isRoot && cmd.Process == nil {
				t.Skipf("cannot run as another user: %v", err)
			}
			if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "has to be allowed to write there") {
				t.Errorf("%s with %s: %v\n%s", locked, flag, err, out)
			}
		}
		os.Chmod(filepath.Join(dir, locked), 0o777)
	}
}

// A file in the place of the store directory, or of one of its parents, is called a file and nothing else.
func TestStoreDirIsAFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, storeDir := range []string{file, filepath.Join(file, "below", "it")} {
		for _, cluster := range [][]string{nil, {"-n", "N1", "--cluster_name", "C", "--cluster", "nats://127.0.0.1:-1"}} {
			cmd := midgeCommand(t, nil, append(cluster, "-js", "-a", "127.0.0.1", "-p", "-1", "-sd", storeDir)...)
			out, _ := cmd.CombinedOutput()
			hasOtherComplaint := strings.Contains(string(out), "[WRN] JetStream") || strings.Contains(string(out), "[ERR]")
			if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), file+" is a file, not a directory") || hasOtherComplaint {
				t.Errorf("%s: %s", storeDir, out)
			}
		}
	}
}
