package server_test

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// programs are what the tests below run, each a main function.
var programs = map[string]func(){
	"server":       runServer,
	"two servers":  runTwoServers,
	"own signals":  runOwnSignals,
	"port taken":   runPortTaken,
	"only started": runSignalAfterShutdown,
}

func say(v ...any) { fmt.Fprintln(os.Stdout, v...) }

// exitOnError exits the program if err is not nil.
func exitOnError(err error) {
	if err != nil {
		server.PrintAndDie(err.Error())
	}
}

// runServer runs a server until a signal stops it.
func runServer() {
	opts := &server.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: os.Getenv("DIR")}
	if file := os.Getenv("CONFIG"); file != "" {
		exitOnError(opts.ProcessConfigFile(file))
	}
	ns := server.New(opts)
	ns.ConfigureLogger()
	exitOnError(server.Run(ns))
	say(ns.ClientURL())
	ns.WaitForShutdown()
	say("stopped")
}

// stdoutLogger is a program's own log.
type stdoutLogger struct{ name string }

func (p stdoutLogger) Noticef(format string, v ...any) { say(p.name, fmt.Sprintf(format, v...)) }
func (p stdoutLogger) Warnf(format string, v ...any)   { p.Noticef(format, v...) }
func (p stdoutLogger) Errorf(format string, v ...any)  { p.Noticef(format, v...) }
func (p stdoutLogger) Fatalf(format string, v ...any)  { p.Noticef(format, v...) }
func (p stdoutLogger) Debugf(format string, v ...any)  {}
func (p stdoutLogger) Tracef(format string, v ...any)  {}

// runTwoServers runs two servers that both handle the signals of the process.
func runTwoServers() {
	var all []*server.Server
	for _, name := range []string{"a", "b"} {
		ns, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: filepath.Join(os.Getenv("DIR"), name)})
		exitOnError(err)
		ns.SetLogger(stdoutLogger{name}, false, false)
		ns.Start()
		all = append(all, ns)
	}
	say("ready")
	for _, ns := range all {
		ns.WaitForShutdown()
	}
	select {} // the servers' signal handling exits the process anyway
}

// runOwnSignals handles SIGTERM itself, and does its own cleanup after it has shut the server down.
func runOwnSignals() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	ns := server.New(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true})
	go ns.Start()
	say("ready", ns.ReadyForConnections(10*time.Second))
	<-signals
	say("running", ns.Running())
	ns.Shutdown()
	say("cleaned up")
	os.Exit(3)
}

// runPortTaken starts a server where somebody else listens.
func runPortTaken() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	exitOnError(err)
	ns := server.New(&server.Options{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, NoLog: os.Getenv("LOG") == "none"})
	switch os.Getenv("LOG") {
	case "own":
		ns.SetLogger(stdoutLogger{"log:"}, false, false)
	case "none", "server's":
		ns.ConfigureLogger()
	}
	ns.Start()
	say("ready", ns.ReadyForConnections(10*time.Second))
}

// runSignalAfterShutdown starts a server and shuts it down. It then sends itself SIGTERM, which must have its default
// effect again.
func runSignalAfterShutdown() {
	ns := server.New(&server.Options{Host: "127.0.0.1", Port: -1})
	ns.Start()
	nc, err := nats.Connect(ns.ClientURL())
	exitOnError(err)
	nc.Close()
	ns.Shutdown()
	exitOnError(syscall.Kill(os.Getpid(), syscall.SIGTERM)) // kills the process, as if no server had run
	select {}
}

// SIGINT and SIGTERM stop the server, and the process ends with status 0. [E-1]
func TestSignalsStopTheServer(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		p := runProgram(t, "server", "DIR="+t.TempDir())
		nc, err := nats.Connect(p.nextLine(t))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		p.signal(t, sig)
		if status, _ := p.awaitExit(t); status != 0 {
			t.Errorf("%v: status %d", sig, status)
		}
		if log := p.log.String(); !strings.Contains(log, "Server Exiting..") {
			t.Errorf("%v: it did not shut down: %s", sig, log)
		}
	}
}

// SIGHUP reads the configuration file again. [E-1]
func TestSignalReloads(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.conf")
	configure := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("port: -1")
	p := runProgram(t, "server", "DIR="+t.TempDir(), "CONFIG="+file)
	url := p.nextLine(t)
	configure("port: -1, authorization: { token: sesame }")
	if err := server.ProcessSignal(server.CommandReload, strconv.Itoa(p.cmd.Process.Pid)); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the server wants a token", func() bool {
		nc, err := nats.Connect(url)
		if err == nil {
			nc.Close()
		}
		return err != nil
	})
	nc, err := nats.Connect(url, nats.Token("sesame"))
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()
}

// A signal that ends the process does not cut short the shutdown of another server in
// it. [E-1]
func TestSignalStopsAllServers(t *testing.T) {
	p := runProgram(t, "two servers", "DIR="+t.TempDir())
	for p.nextLine(t) != "ready" {
	}
	p.signal(t, syscall.SIGTERM)
	status, lines := p.awaitExit(t)
	if status != 0 || !slices.Contains(lines, "a Server Exiting..") || !slices.Contains(lines, "b Server Exiting..") {
		t.Errorf("status %d after %q", status, lines)
	}
}

// With NoSigs the server leaves signal handling to the program. [E-1]
func TestNoSigsLeavesSignalsToProgram(t *testing.T) {
	p := runProgram(t, "own signals")
	if line := p.nextLine(t); line != "ready true" {
		t.Fatal(line)
	}
	p.signal(t, syscall.SIGTERM)
	if status, lines := p.awaitExit(t); status != 3 || !slices.Equal(lines, []string{"running true", "cleaned up"}) {
		t.Errorf("status %d after %q", status, lines)
	}
}

// A server that has stopped leaves the signals as they were. [E-1]
func TestStoppedServerLeavesSignals(t *testing.T) {
	p := runProgram(t, "only started")
	if status, lines := p.awaitExit(t); status != -1 {
		t.Errorf("status %d after %q, want the end by a signal", status, lines)
	}
}

// A port in use ends the process if it uses the server's own logger. Other programs check the error themselves. [E-5]
func TestPortIsTaken(t *testing.T) {
	for _, c := range []struct {
		log    string
		status int
		says   string
	}{
		{"server's", 1, ""},
		{"own", 0, "ready false"},
		{"none", 0, "ready false"},
		{"", 0, "ready false"},
	} {
		p := runProgram(t, "port taken", "LOG="+c.log)
		status, lines := p.awaitExit(t)
		if status != c.status || (c.says != "" && lines[len(lines)-1] != c.says) {
			t.Errorf("log %q: status %d after %q", c.log, status, lines)
		}
		if told := strings.Contains(p.log.String()+strings.Join(lines, "\n"), "address already in use"); told != (c.log == "server's" || c.log == "own") {
			t.Errorf("log %q: %s%q", c.log, p.log.String(), lines)
		}
	}
}
