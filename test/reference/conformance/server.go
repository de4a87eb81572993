package conformance

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// listeners are the names of the listeners whose addresses a template can refer to.
var listeners = []string{"client", "cluster", "gateway", "leaf", "mon"}

// process is a program that a run has started.
type process struct {
	cmd   *exec.Cmd
	ended chan struct{}
}

// launch starts a program in the run's directory, and kills it when the test ends. Its stdout and stderr are appended
// to the given files, which may be the same.
func (r *scenarioRun) launch(program string, args []string, env map[string]string, stdout, stderr string) *process {
	cmd := exec.Command(program)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, r.expandTemplate(arg))
	}
	cmd.Dir, cmd.Env = r.dir, os.Environ()
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, errs := r.openForAppend(stdout), r.openForAppend(stderr)
	cmd.Stdout, cmd.Stderr = out, errs
	r.check(cmd.Start())
	p := &process{cmd: cmd, ended: make(chan struct{})}
	r.processes = append(r.processes, p)
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // the exit code is read from ProcessState
	}()
	r.check(out.Close())
	r.check(errs.Close())
	return p
}

func (r *scenarioRun) openForAppend(name string) *os.File {
	file, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	r.check(err)
	return file
}

// running reports whether the process is running. It returns false for a nil process.
func (p *process) running() bool { return p != nil && !isClosed(p.ended) }

func (p *process) signal(sig syscall.Signal) {
	if p.running() {
		_ = p.cmd.Process.Signal(sig) // it may just have ended by itself
	}
}

// stop sends a signal that ends a process, and returns the exit code.
func (r *scenarioRun) stop(p *process, sig syscall.Signal) int {
	p.signal(sig)
	if !closesBeforeTimeout(p.ended) {
		r.fatalf("the process did not end after the signal %q", sig)
	}
	return p.cmd.ProcessState.ExitCode()
}

// server is one server of a scenario: its configuration NAME.conf, and its latest process.
type server struct {
	*process
	name            string
	variables       map[string]string
	config, logFile string
	logShownBytes   int // bytes of the log that earlier log steps have shown
	logReadBytes    int // bytes of the log that the current step has read
}

// start starts the named servers in parallel, and waits until each accepts clients.
func (r *scenarioRun) start(names []string) {
	for _, name := range names {
		s := r.server(name)
		args := append([]string{"-c", s.config}, r.scenario.Args[s.name]...)
		s.process = r.launch(r.programs.binaryFor(r.scenario, s.name), args, r.scenario.Env[s.name], s.logFile, s.logFile)
		s.variables["pid"] = strconv.Itoa(s.cmd.Process.Pid)
	}
	for _, name := range names {
		s := r.server(name)
		r.await(func() error {
			if !s.running() {
				r.fatalf("server %s ended during its start", s.name)
			}
			return s.readServerID(slices.Contains(r.scenario.TLSFirst, s.name))
		})
	}
}

// readServerID connects once and saves the server's id. This extra connection is included in the connection totals of
// recorded outcomes.
func (s *server) readServerID(tlsFirst bool) error {
	conn, err := net.DialTimeout("tcp", s.variables["client"], waitTimeout)
	if err != nil {
		return err
	}
	defer s.closeAndAwaitDisconnect(conn)
	if tlsFirst {
		return nil
	}
	if err := conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return fmt.Errorf("server %s: no INFO: %w", s.name, err)
	}
	var info serverInfo
	err = json.Unmarshal([]byte(strings.TrimPrefix(line, "INFO ")), &info)
	s.variables["id"] = info.ServerID
	return err
}

// closeAndAwaitDisconnect closes the connection of readServerID, and waits until the server has closed its side, so
// that it no longer counts against max_connections. If the server logs connections, it also waits for the line about
// that, which could otherwise appear among the lines of a later step.
func (s *server) closeAndAwaitDisconnect(conn net.Conn) {
	label := regexp.QuoteMeta(conn.LocalAddr().String()) + ` - cid:\d+ - .*connection `
	if tcp, ok := conn.(*net.TCPConn); ok && tcp.CloseWrite() == nil && conn.SetDeadline(time.Now().Add(waitTimeout)) == nil {
		_, _ = io.Copy(io.Discard, conn) // a reset also shows that the server has closed its side
	}
	_ = conn.Close() // nothing was written
	if regexp.MustCompile(label + "created").MatchString(s.log()) {
		closed := regexp.MustCompile(label + "closed")
		poll(waitTimeout, func() bool { return closed.MatchString(s.log()) })
	}
}

func (s *server) log() string { return readText(s.logFile) }

// readText returns the content of a file, or "" if the file does not exist.
func readText(name string) string {
	text, _ := os.ReadFile(name) // a missing file counts as empty
	return string(text)
}

// awaitExit waits for the end of a server that was told to stop, and shows its log if
// the test has failed.
func (s *server) awaitExit(t testing.TB) {
	if s.running() && !closesBeforeTimeout(s.ended) {
		t.Errorf("server %s did not stop within %v", s.name, waitTimeout)
		s.signal(syscall.SIGQUIT) // makes it log the stacks of all goroutines
		closesBeforeTimeout(s.ended)
	}
	log := s.log()
	if strings.Contains(log, "Panic in ") || strings.Contains(log, "\npanic: ") {
		t.Errorf("server %s has panicked", s.name)
	}
	if t.Failed() {
		t.Logf("log of server %s:\n%s", s.name, log)
	}
}

type signalSpec struct {
	Server string `json:"server"`
	How    string `json:"how"`
}

// signal sends a signal to a server. It returns the exit code if that belongs in the outcome, and otherwise nil.
func (r *scenarioRun) signal(spec signalSpec) any {
	switch s := r.server(spec.Server); spec.How {
	case "kill":
		r.stop(s.process, syscall.SIGKILL)
	case "stop":
		r.stop(s.process, syscall.SIGTERM)
	case "int", "term":
		return map[string]any{"exit": r.stop(s.process, endSignals[spec.How])}
	case "lameduck":
		s.signal(syscall.SIGUSR2)
	case "reopen":
		s.signal(syscall.SIGUSR1)
	case "reload":
		r.reload(reloadSpec{Server: spec.Server})
	default:
		r.fatalf("unknown signal %q", spec.How)
	}
	return nil
}

// endSignals are the ways to end a process, by their names in scenarios.
var endSignals = map[string]syscall.Signal{"int": syscall.SIGINT, "term": syscall.SIGTERM, "kill": syscall.SIGKILL}

type reloadSpec struct {
	Server string `json:"server"`
	With   string `json:"with"`
	How    string `json:"how"`
}

// reload replaces a server's configuration and waits until the server logs that the reload succeeded or failed.
func (r *scenarioRun) reload(spec reloadSpec) {
	s := r.server(spec.Server)
	if spec.With != "" {
		text, err := os.ReadFile(r.path(spec.With))
		r.check(err)
		r.check(os.WriteFile(s.config, text, 0o600))
	}
	if spec.How == "none" {
		return
	}
	before := len(s.log())
	s.signal(syscall.SIGHUP)
	r.await(func() error {
		if since := s.log()[before:]; strings.Contains(since, "Reloaded server configuration") || strings.Contains(since, "Failed to reload") {
			return nil
		}
		return fmt.Errorf("server %s has logged no reload", s.name)
	})
}
