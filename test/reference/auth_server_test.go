package reference_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// node is a running server. The servers of package harness fail the test if a configuration is refused, whereas here
// that is an outcome.
type node struct {
	*run
	name     string
	isMidge  bool
	log      logBuffer
	web      http.Client
	process  *exec.Cmd      // nil if embedded
	embedded *server.Server // nil if a process
}

// start starts a server whose clients connect to <NAME>. In the configuration, <dir> is a directory of its own.
func (r *run) start(name, config string) *node {
	p := r.program
	if name == r.scenario.natsServer {
		p = program{path: p.natsServerPath}
	}
	n := &node{run: r, name: name, isMidge: p.isMidge, web: http.Client{Timeout: waitTimeout, Transport: &http.Transport{}}}
	n.writeConfig(config)
	r.t.Cleanup(func() {
		n.web.CloseIdleConnections()
		if strings.Contains(n.log.String(), "Panic in ") {
			r.t.Errorf("%s has recovered from a panic", name)
		}
		if r.t.Failed() {
			r.t.Logf("log of %s:\n%s", name, n.log.String())
		}
	})
	var err error
	if p.path == "" {
		err = n.startEmbedded()
	} else {
		err = n.startProcess(p.path)
	}
	if err != nil {
		r.t.Logf("%s does not start: %v", name, err)
		r.cells[startCell] = doesNotStart
		panic(startRefusal{})
	}
	return n
}

func (n *node) configPath() string { return filepath.Join(n.dir, n.name+".conf") }

func (n *node) writeConfig(config string) {
	config = fmt.Sprintf("server_name: %[1]s\nlisten: <%[1]s>\nhttp: <%[1]s_http>\n%s\n", n.name, config)
	config = strings.ReplaceAll(config, "<dir>", filepath.Join(n.dir, n.name))
	n.writeFile(n.configPath(), n.expand(config))
}

func (n *node) startEmbedded() error {
	opts, _, err := conf.Load(n.configPath())
	if err != nil {
		return err
	}
	opts.NoSigs = true
	n.embedded, err = server.NewServer(opts)
	if err != nil {
		return err
	}
	n.embedded.SetLogger(&testutil.Log{OnLine: func(line string) { fmt.Fprintln(&n.log, line) }}, false, false)
	n.embedded.Start()
	n.t.Cleanup(func() {
		n.embedded.Shutdown()
		n.embedded.WaitForShutdown()
	})
	if !n.embedded.ReadyForConnections(waitTimeout) {
		return fmt.Errorf("not ready: %w", n.embedded.StartError())
	}
	return nil
}

func (n *node) startProcess(path string) error {
	n.process = exec.Command(path, "-c", n.configPath())
	n.process.Stdout, n.process.Stderr = &n.log, &n.log
	testutil.Check(n.t, n.process.Start())
	ended := make(chan error, 1)
	go func() { ended <- n.process.Wait() }()
	n.t.Cleanup(func() {
		n.process.Process.Kill()
		<-ended
	})
	harness.WaitUntil(n.t, n.name+" is ready or has ended", func() bool {
		return len(ended) > 0 || strings.Contains(n.log.String(), "Server is ready")
	})
	if len(ended) > 0 {
		lines := strings.Split(strings.TrimSpace(n.log.String()), "\n")
		return fmt.Errorf("its last line is %q", lines[len(lines)-1])
	}
	return nil
}

// reload gives a process a new configuration, and reports whether it has accepted it.
func (n *node) reload(config string) (isAccepted bool) {
	before := len(n.log.String())
	n.writeConfig(config)
	testutil.Check(n.t, n.process.Process.Signal(syscall.SIGHUP))
	harness.WaitUntil(n.t, n.name+" has reloaded", func() bool {
		news := n.log.String()[before:]
		isAccepted = strings.Contains(news, "Reloaded server configuration")
		return isAccepted || strings.Contains(news, "Failed to reload")
	})
	return isAccepted
}

// dial opens a connection to the address with the given name. Closing it leaves no port in TIME_WAIT.
func (r *run) dial(name string) (c net.Conn) {
	harness.WaitUntil(r.t, name+" listens", func() bool { // nats-server may open its route port after it is ready
		var err error
		c, err = net.DialTimeout("tcp", r.addr(name), waitTimeout)
		return err == nil
	})
	c.(*net.TCPConn).SetLinger(0)
	return c
}

// page returns a monitoring page.
func (n *node) page(path string) []byte {
	response, err := n.web.Get("http://" + n.addr(n.name+"_http") + path)
	testutil.Check(n.t, err)
	defer response.Body.Close()
	return testutil.MustIn[[]byte](n.t)(io.ReadAll(response.Body))
}

// clientEntry is a connection of /connz.
type clientEntry struct {
	Name       string `json:"name"`
	MQTTClient string `json:"mqtt_client"`
	Account    string `json:"account"`
	User       string `json:"authorized_user"`
}

func (n *node) clients() []clientEntry {
	var connz struct{ Connections []clientEntry }
	testutil.Check(n.t, json.Unmarshal(n.page("/connz?auth=1"), &connz))
	return connz.Connections
}

// leafEntry is a connection of /leafz.
type leafEntry struct {
	Port    int    `json:"port"`
	Account string `json:"account"`
}

func (n *node) leafnodes() []leafEntry {
	var leafz struct{ Leafs []leafEntry }
	testutil.Check(n.t, json.Unmarshal(n.page("/leafz"), &leafz))
	return leafz.Leafs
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
