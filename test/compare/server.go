package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness/freeport"
)

// stopTimeout is how long a server may take to shut down before it is killed.
const stopTimeout = 5 * time.Second

// server is a configured server, which can be started and stopped repeatedly.
type server struct {
	name        string
	addr        string // address of the client listener; empty for Mosquitto
	mqttAddr    string // only with MQTT
	monitorAddr string // for HTTP; only in a cluster with JetStream
	binary      string
	basePath    string // the path of its configuration and its log, without the extension

	// Set by start.
	process         *os.Process
	interrupt       context.CancelFunc
	exited          chan struct{}
	startupDuration time.Duration // from exec to the first PONG
}

// resourceUsage holds the CPU time and memory that processes have used. The fields are zero if the operating system
// does not report them.
type resourceUsage struct {
	cpu            time.Duration // user and system time
	kernelCPU      time.Duration // system time, in steps of 10 ms
	memoryBytes    int64         // resident set size
	anonymousBytes int64         // the part of memoryBytes that no file backs
}

// addServer starts a server with the given configuration and a free client port.
func (e *benchEnv) addServer(name, config string) (*server, error) {
	addr, err := freeAddrs(1)
	if err != nil {
		return nil, err
	}
	s := &server{name: name, addr: addr[0], binary: e.binary.path, basePath: filepath.Join(e.dir, name)}
	config = fmt.Sprintf("listen: %s\nserver_name: %s\n%s\n", s.addr, name, config)
	if err := os.WriteFile(s.basePath+".conf", []byte(config), 0o600); err != nil {
		return nil, err
	}
	e.servers = append(e.servers, s)
	return s, s.start(e.ctx)
}

// start runs the server until stop is called or ctx ends, and waits until it responds.
func (s *server) start(ctx context.Context) (err error) {
	log, err := os.Create(s.basePath + ".log")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	running, interrupt := context.WithCancel(ctx)
	cmd := exec.CommandContext(running, s.binary, "-c", s.basePath+".conf")
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = processAttributes()
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopTimeout
	began := time.Now()
	if err := cmd.Start(); err != nil {
		interrupt()
		return err
	}
	exited := make(chan struct{})
	s.process = cmd.Process
	s.interrupt = interrupt
	s.exited = exited
	go func() {
		_ = cmd.Wait() // the log says why it has ended
		close(exited)
	}()
	if err := retry(ctx, time.Millisecond, func() error {
		if s.hasExited() {
			return nil
		}
		return s.checkListening()
	}); err != nil || s.hasExited() {
		return errors.Join(fmt.Errorf("server %s did not start", s.name), err)
	}
	s.startupDuration = time.Since(began)
	return nil
}

// stop shuts the server down and waits for its end.
func (s *server) stop() {
	if s.process != nil {
		s.interrupt()
		<-s.exited
	}
}

func (s *server) hasExited() bool {
	select {
	case <-s.exited:
		return true
	default:
		return false
	}
}

// logTail returns the last lines of the server's log.
func (s *server) logTail() string {
	const most = 10
	log, err := os.ReadFile(s.basePath + ".log")
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(log)), "\n")
	return strings.Join(lines[max(0, len(lines)-most):], "\n")
}

// freeAddrs returns n loopback addresses on which nobody listens.
func freeAddrs(n int) (addrs []string, err error) {
	for range n {
		port, err := freeport.Next()
		if err != nil {
			return nil, err
		}
		freeport.Release(port) // by the time the port is reused, its server has long stopped
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", port))
	}
	return addrs, nil
}
