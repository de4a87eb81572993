package harness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Main runs a package's tests and then removes the binary that was built for them. Each package that starts servers
// calls it from TestMain. In a child process started by a [ClientLoad], Main runs the clients instead of the tests.
func Main(m *testing.M) {
	if task := os.Getenv(clientLoadEnvVar); task != "" {
		if err := runClientLoad(task); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if err := clearNATSCLIEnvironment(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	stateDir, err := replaceStateDir()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if err := errors.Join(os.RemoveAll(stateDir), os.RemoveAll(builtBinary.dir)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// builtBinary is the binary under test, made once per test process.
var builtBinary struct {
	once sync.Once
	dir  string // temporary directory to remove; empty if the binary was supplied
	path string
	err  error
}

// Binary returns the path of the server to test and builds it if there is none
// yet.
func Binary(t testing.TB) string {
	t.Helper()
	builtBinary.once.Do(func() {
		builtBinary.path = os.Getenv("MIDGE_TEST_BIN")
		if builtBinary.path != "" {
			return
		}
		builtBinary.dir, builtBinary.err = os.MkdirTemp("", "midge-test")
		if builtBinary.err != nil {
			return
		}
		builtBinary.path = filepath.Join(builtBinary.dir, "midge")
		out, err := exec.Command("go", "build", "-o", builtBinary.path, "github.com/midge-nats/midge/cmd/midge").CombinedOutput()
		if err != nil {
			builtBinary.err = fmt.Errorf("build midge: %w\n%s", err, out)
		}
	})
	if builtBinary.err != nil {
		t.Fatal(builtBinary.err)
	}
	return builtBinary.path
}

// process is a Server that runs as a child process.
type process struct {
	cmd    *exec.Cmd
	config configFile
	log    *logBuffer
	ports  ports
	done   chan struct{} // closed when the process has ended

	isPaused atomic.Bool
}

// ports is the ports file that a server writes when it listens. [C-13]
type ports struct {
	NATS       []string `json:"nats"`
	Monitoring []string `json:"monitoring"`
	Cluster    []string `json:"cluster"`
	LeafNodes  []string `json:"leafnodes"`
	WebSocket  []string `json:"websocket"`
}

// StartBinary starts the binary under test and waits until it listens. The
// process ends with the test.
func StartBinary(t testing.TB, config string) Server {
	t.Helper()
	return startProgram(t, Binary(t), config)
}

func startProgram(t testing.TB, path, config string) Server {
	t.Helper()
	dir := t.TempDir()
	p := &process{config: configFile{path: filepath.Join(dir, "server.conf")}, log: &logBuffer{}, done: make(chan struct{})}
	p.config.write(t, config)
	p.cmd = exec.Command(path, "-c", p.config.path, "--ports_file_dir", dir)
	// make test trades memory for speed, but tests measure the memory of this process.
	p.cmd.Env = append(os.Environ(), "GOGC=", "GODEBUG="+strings.TrimPrefix(os.Getenv("GODEBUG"), "madvdontneed=0"))
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	if err := p.cmd.Start(); err != nil {
		t.Fatalf("start server: %v", err)
	}
	go func() {
		defer close(p.done)
		if err := p.cmd.Wait(); err != nil {
			fmt.Fprintf(p.log, "process ended: %v\n", err)
		}
	}()
	t.Cleanup(func() {
		p.Stop(t)
		showLogOnFailure(t, p)
	})
	file := filepath.Join(dir, fmt.Sprintf("%s_%d.ports", filepath.Base(p.cmd.Path), p.cmd.Process.Pid))
	WaitUntil(t, "the server writes its ports file", func() bool {
		select {
		case <-p.done:
			t.Fatal("the server did not start")
		default:
		}
		data, err := os.ReadFile(file)
		return err == nil && json.Unmarshal(data, &p.ports) == nil && len(p.ports.NATS) > 0
	})
	awaitReady(t, p)
	return p
}

func (p *process) URL() string           { return "nats://" + p.Addr() }
func (p *process) Addr() string          { return firstHostPort(p.ports.NATS) }
func (p *process) ClusterAddr() string   { return firstHostPort(p.ports.Cluster) }
func (p *process) LeafAddr() string      { return firstHostPort(p.ports.LeafNodes) }
func (p *process) WebSocketURL() string  { return first(p.ports.WebSocket) }
func (p *process) MonitorURL() string    { return "http://" + firstHostPort(p.ports.Monitoring) }
func (p *process) Done() <-chan struct{} { return p.done }
func (p *process) IsEmbedded() bool      { return false }
func (p *process) Log() string           { return p.log.String() }

// Reload rewrites the configuration file and sends SIGHUP. [C-15]
func (p *process) Reload(t testing.TB, config string) {
	t.Helper()
	p.config.write(t, config)
	p.signal(t, syscall.SIGHUP)
}

// Stop shuts the server down with SIGINT, because SIGTERM is ignored in lame duck mode.
func (p *process) Stop(t testing.TB) {
	t.Helper()
	select {
	case <-p.done:
		return
	default:
	}
	if err := p.cmd.Process.Signal(syscall.SIGINT); err != nil && !errors.Is(err, os.ErrProcessDone) { // it may end by itself
		t.Errorf("signal server: %v", err)
	}
	select {
	case <-p.done:
	case <-time.After(timeout):
		t.Errorf("the server did not stop within %v", timeout)
		p.signal(t, syscall.SIGQUIT) // makes it log the stacks of all goroutines
		<-p.done
	}
}

func (p *process) signal(t testing.TB, sig syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		t.Errorf("signal server: %v", err)
	}
}

// MemoryUsage returns the memory usage of the server's process in bytes, as reported by its monitoring endpoint. For an
// embedded server, this covers the whole test process.
func MemoryUsage(t testing.TB, srv Server) int64 {
	t.Helper()
	var varz struct {
		Mem int64 `json:"mem"`
	}
	GetJSON(t, srv, "/varz", &varz)
	return varz.Mem
}

// firstHostPort returns the host:port of the first URL.
func firstHostPort(urls []string) string {
	_, addr, _ := strings.Cut(first(urls), "://")
	return addr
}

func first(urls []string) string {
	if len(urls) == 0 {
		return ""
	}
	return urls[0]
}

// writeFile writes a file or fails the test.
func writeFile(t testing.TB, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// showLogOnFailure shows what the server logged when the test has failed.
func showLogOnFailure(t testing.TB, srv Server) {
	t.Helper()
	if strings.Contains(srv.Log(), "Panic in ") {
		t.Errorf("the server at %s has recovered from a panic", srv.Addr())
	}
	if t.Failed() {
		t.Logf("log of the server at %s:\n%s", srv.Addr(), srv.Log())
	}
}

// logBuffer collects a log that is read while it is written.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// Kill ends a server with SIGKILL and waits until it has exited. Only the binary can be killed.
func Kill(t testing.TB, srv Server) {
	t.Helper()
	p, ok := srv.(*process)
	if !ok {
		t.Fatal("only the binary can be killed")
	}
	p.signal(t, syscall.SIGKILL)
	<-p.done
}
