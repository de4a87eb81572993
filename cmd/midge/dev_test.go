package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// devProcess is a running midge dev.
type devProcess struct {
	*exec.Cmd
	t      *testing.T
	dir    string // the process's temporary and working directory
	stdout io.Reader
	ready  devReadyLine
}

func newDevProcess(t *testing.T, dir string, args ...string) *devProcess {
	cmd := midgeCommand(t, []string{"TMPDIR=" + dir}, append([]string{"dev", "-p", "-1", "--ready-json"}, args...)...)
	cmd.Dir = dir
	return &devProcess{Cmd: cmd, t: t, dir: dir}
}

func (d *devProcess) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// start starts the process and waits for its ready line.
func (d *devProcess) start() *devProcess {
	d.t.Helper()
	d.stdout, _ = d.StdoutPipe()
	d.Stderr = d.t.Output()
	d.check(d.Start())
	d.t.Cleanup(func() { d.Wait() }) // the end of the test's context kills the process
	line, err := bufio.NewReader(d.stdout).ReadBytes('\n')
	d.check(err)
	d.check(json.Unmarshal(line, &d.ready))
	return d
}

// call runs a subcommand, and checks that its output contains want.
func (d *devProcess) call(command, want string) {
	d.t.Helper()
	p := newTestProgram(map[string]string{"MIDGE_CONTROL": d.ready.Control})
	status := p.run(strings.Fields("dev " + command))
	if got := fmt.Sprintf("%s%sstatus %d", p.out.String(), p.errs.String(), status); !strings.Contains(got, want) {
		d.t.Fatalf("midge dev %s: %s\nwant %s", command, got, want)
	}
}

func (d *devProcess) connect(options ...nats.Option) *nats.Conn {
	d.t.Helper()
	nc, err := nats.Connect(d.ready.Client, append(options, nats.Timeout(processTimeout), nats.ReconnectWait(10*time.Millisecond))...)
	d.check(err)
	d.t.Cleanup(nc.Close)
	return nc
}

func (d *devProcess) assertNothingLeft() {
	d.t.Helper()
	if left, _ := os.ReadDir(d.dir); len(left) > 0 {
		d.t.Errorf("left behind: %v", left)
	}
}

func (d *devProcess) assertLivePage(monitor string) {
	d.t.Helper()
	resp, err := http.Get(monitor + "/ui/")
	d.check(err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		d.t.Errorf("live page at %s: %s", monitor, resp.Status)
	}
}

func writeTempFile(t *testing.T, name, text string) string {
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// A cluster with accounts, TLS and initial streams obeys each subcommand, and leaves nothing behind.
func TestDevCluster(t *testing.T) {
	t.Parallel()
	config := writeTempFile(t, "a.conf", "\ufeffstore_dir: data\r\npid_file: pid\r\naccounts { A { jetstream: enabled, users: [{user: a, password: x}] } }\r\n")
	streams := writeTempFile(t, "streams.json", `{
		"streams": [{"name": "ORDERS", "subjects": ["orders.*"], "num_replicas": 3, "max_age": 3600000000000}],
		"consumers": [{"stream_name": "ORDERS", "config": {"durable_name": "billing"}}],
		"buckets": [{"bucket": "prices", "history": 5}], "object_stores": [{"bucket": "files"}]}`)
	d := newDevProcess(t, t.TempDir(), "--servers", "3", "-m", "-1", "--config", config, "--streams", streams, "--tls", t.TempDir()).start()
	r := d.ready
	if len(r.Servers) != 3 || r.Servers[2].Name != "s3" || r.ServerID != r.Servers[0].ServerID || r.Pid != d.Process.Pid ||
		!strings.HasPrefix(r.Client, "tls://127.0.0.1:") {
		t.Fatalf("ready line: %+v", r)
	}
	nc := d.connect(nats.UserInfo("a", "x"), nats.Name("shop"), nats.RootCAs(r.TLS.CA), nats.ClientCert(r.TLS.ClientCert, r.TLS.ClientKey))
	js, _ := nc.JetStream(nats.MaxWait(processTimeout))
	prices, err := js.KeyValue("prices")
	d.check(err)
	_, err = prices.Create("hat", nil)
	d.check(err)
	files, err := js.ObjectStore("files")
	d.check(err)
	_, err = files.PutString("a", "b")
	d.check(err)

	d.call("fault orders.* reject --err-code 10077 --count 1 --account A --client shop --probability 1", `"id":1`)
	if _, err := js.Publish("orders.new", nil); err == nil {
		t.Error("the fault had no effect")
	}
	_, err = js.Publish("orders.new", []byte("hat"))
	d.check(err)
	d.call("faults", `"hits":1`)
	d.call("messages orders.> --wait 10s --count 2 --client shop --account A", `"data":"hat"`)
	d.call("fault --subject a --action delay --delay 1s", `"id":2`)
	d.call("clear 1", "{}")
	d.call("faults", `[{"id":2`)
	d.call("fault a drop --count 9007199254740993", `"count":9007199254740993`)
	d.call("fault a drop --probability NaN", "--probability must be a number")
	d.call("clear", "{}")
	d.call("faults", "[]")
	d.call("clock 61m", `"offset":"1h1m0s"`)
	d.call("clock 7d", `"offset":"169h1m0s"`)
	if info, err := js.StreamInfo("ORDERS"); err != nil || info.State.Msgs != 0 || info.State.Consumers != 1 {
		t.Errorf("after max_age: %+v, %v", info, err)
	}
	d.call("step-down ORDERS --account A", `"leader":"s`)
	d.call("isolate s2", "isolated")
	d.call("heal s2", "running")
	d.call("kill s2", "stopped")
	d.call("start s2", "running")
	d.assertLivePage(r.Servers[1].Monitor)
	d.call("lame-duck s3", "status 0")
	d.call("stop s3", "stopped")
	d.call("reset", "{}")
	d.call("servers", `{"name":"s3","state":"running"}`)
	d.call("messages", "[]")
	if revision, err := prices.Create("hat", nil); revision != 1 || nc.Stats().Reconnects != 0 {
		t.Errorf("after the reset: revision %d, %v, %d reconnects", revision, err, nc.Stats().Reconnects)
	}
	d.call("fault a delay_delivery --delay 1s --client shop", `"action":"delay_delivery"`)
	d.call("stall shop --account A", `"stalled":1`)
	d.call("resume shop", `"resumed":1`)
	d.call("resume shop", `"resumed":0`)
	d.call("disconnect shop --account A", `"disconnected":1`)
	d.call("openapi", `"/reset"`)
	d.call("kill s4", "the servers are s1, s2, s3\nstatus 1")
	d.call("clock", "midge dev clock 61m\nstatus 1")

	d.check(d.Process.Signal(syscall.SIGTERM))
	d.check(d.Wait())
	d.assertNothingLeft()
}

// A cluster that listens on all addresses, as in a container, announces no addresses. Each port leads to a running
// server.
func TestDevForwardsPorts(t *testing.T) {
	t.Parallel()
	d := newDevProcess(t, t.TempDir(), "--servers", "3", "-a", "0.0.0.0").start()
	if nc := d.connect(); nc.ConnectedServerName() != "s1" || len(nc.DiscoveredServers()) > 0 {
		t.Errorf("connected to %s, discovered %v", nc.ConnectedServerName(), nc.DiscoveredServers())
	}
	d.call("kill s1", "stopped")
	if name := d.connect().ConnectedServerName(); name != "s2" {
		t.Errorf("the first port leads to %s", name)
	}
	d.assertLivePage(d.ready.Monitor)
}

// The same seed makes a fault hit the same messages.
func TestDevSeed(t *testing.T) {
	t.Parallel()
	survivors := func(seed string) (list string) {
		d := newDevProcess(t, t.TempDir(), "--seed", seed).start()
		d.call("fault a.* drop --probability 0.5", "status 0")
		nc := d.connect()
		sub, _ := nc.SubscribeSync(">")
		for i := range 64 {
			nc.Publish(fmt.Sprint("a.", i), nil)
		}
		for nc.Publish("end", nil); !strings.HasSuffix(list, "end"); {
			m, err := sub.NextMsg(processTimeout)
			d.check(err)
			list += m.Subject
		}
		return list
	}
	a := survivors("1")
	again := survivors("1")
	b := survivors("2")
	if a != again || a == b {
		t.Errorf("seed 1: %s\nagain: %s\nseed 2: %s", a, again, b)
	}
}

func TestDevExitsWithParent(t *testing.T) {
	t.Parallel()
	d := newDevProcess(t, t.TempDir(), "--exit-with-parent")
	d.Path, d.Args = "/bin/sh", append([]string{"sh", "-c", `"$@" & wait`, "sh"}, d.Args...)
	d.start()
	defer time.AfterFunc(processTimeout, func() { syscall.Kill(d.ready.Pid, syscall.SIGKILL) }).Stop()
	d.check(d.Process.Kill())
	io.Copy(io.Discard, d.stdout) // returns when midge has ended too
	d.assertNothingLeft()
}

// A start removes the store of a killed process, but not that of a running one, nor a directory of the user's.
func TestDevRemovesAbandonedStores(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	os.Mkdir(filepath.Join(dir, "midge-sandbox-mine"), 0o700)
	newDevProcess(t, dir).start()
	before, _ := os.ReadDir(dir)
	for _, sig := range []os.Signal{syscall.SIGKILL, syscall.SIGINT} {
		d := newDevProcess(t, dir).start()
		d.Process.Signal(sig)
		d.Wait()
	}
	if after, _ := os.ReadDir(dir); len(before) != 2 || fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("directories before: %v, after: %v", before, after)
	}
}

// A start that fails gives the reason, prints no ready line and leaves nothing behind.
func TestDevRefusesToStart(t *testing.T) {
	t.Parallel()
	for flag, reason := range map[string]string{
		"--servers=0":     "from 1 to",
		"--port=70000":    "65535",
		"--advertise=a:1": "without a port",
		"--sevrers=3":     "unknown flag",
		"--config=" + writeTempFile(t, "a.conf", "\nnonsense: 1"):                  "a.conf:2",
		"--streams=" + writeTempFile(t, "a.json", `{"name":"A","num_replicas":7}`): "a.json: line 1: create stream A: ",
		"--streams=" + writeTempFile(t, "a.json", `{"name":"A","account":"X"}`):    `account "X"`,
		"--streams=" + writeTempFile(t, "a.json", `{"name":"A","account":"$SYS"}`): "not enabled",
	} {
		d := newDevProcess(t, t.TempDir(), flag)
		out, err := d.CombinedOutput()
		if err == nil || !strings.Contains(string(out), reason) || strings.Contains(string(out), `"ready"`) {
			t.Errorf("%s: %v, %s", flag, err, out)
		}
		d.assertNothingLeft()
	}
}

// An ordinary server has no control API, not even with --dev.
func TestOrdinaryServerHasNoControlAPI(t *testing.T) {
	t.Parallel()
	p := startProcess(t, nil, "--dev", "-a", "127.0.0.1", "-p", "-1", "-m", "-1", "-sd", t.TempDir())
	defer p.signalAndWait(t, syscall.SIGTERM)
	d := &devProcess{t: t, ready: devReadyLine{Control: p.ready.Monitor}}
	d.call("fault a drop", "status 1")
	d.call("messages", "status 1")
}

// A question about streams is asked in the account of the applications, unlike one about a subject.
func TestDevServerExplainsStreams(t *testing.T) {
	t.Parallel()
	streams := writeTempFile(t, "streams.json", `{"name":"JOBS","consumers":[{"durable_name":"w","ack_policy":"explicit"}]}`)
	url := newDevProcess(t, t.TempDir(), "--streams", streams).start().connect().ConnectedUrl()
	for _, args := range []string{"--all-streams", "--stream JOBS --consumer w"} {
		if out := runCommand("explain " + args + " -s " + url); !strings.HasPrefix(out, "JOBS > w") {
			t.Errorf("midge explain %s:\n%s", args, out)
		}
	}
}

// The response to an advance names a client that has not acknowledged its delivery. [B-4]
func TestDevClockWarnsOfSilentClient(t *testing.T) {
	t.Parallel()
	streams := writeTempFile(t, "streams.json", `{"name":"JOBS","num_replicas":3,"consumers":[{"durable_name":"w","ack_policy":"explicit"}]}`)
	d := newDevProcess(t, t.TempDir(), "--streams", streams).start()
	nc := d.connect(nats.Name("worker"))
	for _, subject := range []string{"JOBS", "$JS.API.CONSUMER.MSG.NEXT.JOBS.w"} {
		_, err := nc.Request(subject, nil, processTimeout)
		d.check(err)
	}
	d.call("clock 1s", `"warnings":["the clock went on without a response from client \"worker\" on s1`)
}
