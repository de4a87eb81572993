package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/process"
	"github.com/midge-nats/midge/server"
)

// runAsMidgeEnvVar names the environment variable that makes the test binary act as the midge command. This lets tests
// check signals and exit statuses on a real process.
const runAsMidgeEnvVar = "BE_MIDGE"

// processTimeout is the time after which a server process is killed, so that a test does not wait forever.
const processTimeout = 30 * time.Second

func TestMain(m *testing.M) {
	if os.Getenv(runAsMidgeEnvVar) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// serverProcess is a running server.
type serverProcess struct {
	*exec.Cmd
	ready readyLine
	log   *bufio.Reader
}

// startProcess starts a server with --ready-json and waits for the JSON line.
func startProcess(t *testing.T, env []string, args ...string) *serverProcess {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), processTimeout)
	t.Cleanup(cancel)
	p := &serverProcess{Cmd: exec.CommandContext(ctx, exe, append(args, "--ready-json")...)}
	p.Env = append(append(os.Environ(), runAsMidgeEnvVar+"=1"), env...)
	out, err := p.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	errs, err := p.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.log = bufio.NewReader(errs)
	line, err := bufio.NewReader(out).ReadBytes('\n')
	if err != nil {
		rest, _ := io.ReadAll(p.log) // a read error is ignored, because the test fails anyway
		t.Fatalf("no ready line: %v\n%s", err, rest)
	}
	if err := json.Unmarshal(line, &p.ready); err != nil {
		t.Fatalf("ready line %q: %v", line, err)
	}
	return p
}

// waitLog reads the server's log until a line contains text.
func (p *serverProcess) waitLog(t *testing.T, text string) {
	t.Helper()
	for {
		line, err := p.log.ReadString('\n')
		if strings.Contains(line, text) {
			return
		}
		if err != nil {
			t.Fatalf("no %q in the log: %v", text, err)
		}
	}
}

// signalAndWait sends a signal and returns the exit status.
func (p *serverProcess) signalAndWait(t *testing.T, sig os.Signal) int {
	t.Helper()
	if err := p.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, p.log); err != nil {
		t.Fatal(err)
	}
	_ = p.Wait() // the status is looked at below
	return p.ProcessState.ExitCode()
}

// A server prints its addresses, serves clients, monitoring and metrics on them, and exits with status 0 on SIGTERM.
// [C-15] [C-21]
func TestServe(t *testing.T) {
	p := startProcess(t, []string{"MIDGE_HTTP_PORT=-1", "MIDGE_NAME=fromenv"}, "-a", "127.0.0.1", "-p", "-1", "-n", "one", "-T=false")
	if p.ready.ServerName != "one" || p.ready.Pid != p.Process.Pid || !p.ready.Ready {
		t.Errorf("ready: %+v", p.ready)
	}
	nc, err := nats.Connect(p.ready.Client)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if nc.ConnectedServerId() != p.ready.ServerID {
		t.Errorf("connected to %s, ready line says %s", nc.ConnectedServerId(), p.ready.ServerID)
	}

	resp, err := http.Get(p.ready.Monitor + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	for _, want := range []string{
		`gnatsd_connz_num_connections{server_id="` + p.ready.ServerID + `"} 1`,
		`gnatsd_varz_midge_version{server_id="` + p.ready.ServerID + `",value="` + server.Build() + `"} 1`,
	} {
		if err != nil || !bytes.Contains(metrics, []byte(want)) {
			t.Errorf("no %s in the metrics, %v", want, err)
		}
	}

	for _, args := range [][]string{{"--url", p.ready.Monitor}, {"--server", p.ready.Client}} {
		c := newTestProgram(nil)
		if status := c.run(append([]string{"healthcheck"}, args...)); status != 0 || c.out.String() != "ok\n" {
			t.Errorf("healthcheck %v: status %d, %s", args, status, c.errs.String())
		}
	}
	if status := p.signalAndWait(t, syscall.SIGTERM); status != 0 {
		t.Errorf("exit status %d, want 0", status)
	}
}

// With --dev and a monitoring port, the log names midge's version and an address at which the live page is served.
func TestLogNamesLivePage(t *testing.T) {
	p := startProcess(t, nil, "-a", "127.0.0.1", "-p", "-1", "-m", "-1", "--dev", "-sd", t.TempDir())
	var log, url string
	for url == "" {
		line, err := p.log.ReadString('\n')
		if err != nil {
			t.Fatalf("%v after\n%s", err, log)
		}
		log += line
		_, url, _ = strings.Cut(strings.TrimSpace(line), "The live page is at ")
	}
	if !strings.Contains(log, "midge "+server.Build()) {
		t.Errorf("the log does not name midge's version:\n%s", log)
	}
	resp, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if kind := resp.Header.Get("Content-Type"); resp.StatusCode != http.StatusOK || !strings.HasPrefix(kind, "text/html") {
		t.Errorf("%s: %s, %s", url, resp.Status, kind)
	}
	if status := p.signalAndWait(t, syscall.SIGTERM); status != 0 {
		t.Errorf("exit status %d", status)
	}
}

// In JSON format, the log has one object per line. [C-14]
func TestLogJSON(t *testing.T) {
	p := startProcess(t, nil, "-a", "127.0.0.1", "-p", "-1", "--log-json")
	line, err := p.log.ReadBytes('\n')
	if err != nil {
		t.Fatal(err)
	}
	var entry struct{ Level, Msg string }
	if err := json.Unmarshal(line, &entry); err != nil || entry.Level == "" || entry.Msg != "Starting nats-server" {
		t.Errorf("first line %s: %v", line, err)
	}
	if status := p.signalAndWait(t, syscall.SIGTERM); status != 0 {
		t.Errorf("exit status %d", status)
	}
}

// A flag overrides the configuration file at startup and at every reload. The file's other options still take effect.
// [C-10] [C-18]
func TestFlagsSurviveReload(t *testing.T) {
	file := filepath.Join(t.TempDir(), "x.conf")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("max_payload: 100\ndebug: false\nlisten: \"127.0.0.1:-1\"\n")
	p := startProcess(t, nil, "-c", file, "-D")
	write("max_payload: 200\ndebug: false\nlisten: \"127.0.0.1:-1\"\n")
	if err := (process.Sender{Program: "midge", Kill: process.Kill}).Send("reload=" + strconv.Itoa(p.Process.Pid)); err != nil {
		t.Fatal(err)
	}
	p.waitLog(t, `Trapped "hangup" signal`)
	p.waitLog(t, "Reloaded: max_payload = 200")
	p.waitLog(t, "Reloaded server configuration")
	nc, err := nats.Connect(p.ready.Client)
	if err != nil {
		t.Fatal(err)
	}
	if nc.MaxPayload() != 200 {
		t.Errorf("max payload %d", nc.MaxPayload())
	}
	nc.Close()
	p.waitLog(t, "[DBG]") // the disconnect is logged, so -D still applies
	if status := p.signalAndWait(t, os.Interrupt); status != 0 {
		t.Errorf("exit status %d, want 0", status)
	}
}

// A certificate named by a flag is read again at each reload. If it cannot be read, the reload fails, the reason is
// logged, and the server keeps its current configuration. [C-17]
func TestReloadRefusedForFlags(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "x.conf")
	cert := filepath.Join(dir, "cert.pem")
	key := filepath.Join(dir, "key.pem")
	writeCertificate(t, cert, key)
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("listen: \"127.0.0.1:-1\"\n")
	p := startProcess(t, nil, "-c", file, "--tls", "--tlscert", cert, "--tlskey", key)
	if err := os.Remove(cert); err != nil {
		t.Fatal(err)
	}
	write("listen: \"127.0.0.1:-1\"\nmax_payload: 200\n")
	if err := p.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	p.waitLog(t, "Failed to reload server configuration: error parsing X509 certificate/key pair")
	nc, err := nats.Connect(p.ready.Client, nats.Secure(&tls.Config{InsecureSkipVerify: true}))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if nc.MaxPayload() == 200 {
		t.Error("half of the reload counts")
	}
	if status := p.signalAndWait(t, os.Interrupt); status != 0 {
		t.Errorf("exit status %d, want 0", status)
	}
}

// writeCertificate writes a self-signed certificate for this machine, and its key.
func writeCertificate(t *testing.T, certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: der}, keyFile: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// If the server cannot start, the process exits with 1. [C-8]
func TestServeRefusals(t *testing.T) {
	p := startProcess(t, nil, "-a", "127.0.0.1", "-p", "-1")
	port := p.ready.Client[strings.LastIndexByte(p.ready.Client, ':')+1:]
	for args, want := range map[string]string{
		"-a 127.0.0.1 -p " + port:                          "address already in use",
		"-c testdata/check/start.conf":                     "midge: no_auth_user: \"x\" present, but users/nkeys are not defined\n",
		"-c testdata/check/unclosed.conf":                  "midge: Parse error on line 4",
		"-routes nats://127.0.0.1:1 -p -1":                 "midge: solicited routes require cluster capabilities, e.g. --cluster\n",
		"-p -1 -l nowhere/x.log":                           "[FTL] open log file: open nowhere/x.log",
		"-tls -p -1":                                       "midge: TLS Server certificate must be present and valid\n",
		"-tlscert x -p -1":                                 "midge: TLS Server private key must be present and valid\n",
		"-cluster foo -p -1":                               "midge: --cluster: missing port in address\n",
		"-cluster nats://u@127.0.0.1:6222 -p -1":           "expected cluster password to be set\n",
		"-cluster nats://u:secret%zz@127.0.0.1:6222 -p -1": "midge: --cluster: invalid cluster url",
	} {
		c := exec.CommandContext(t.Context(), p.Path, strings.Fields(args)...)
		c.Env = append(os.Environ(), runAsMidgeEnvVar+"=1")
		c.Args[0] = "midge"
		out, err := c.CombinedOutput()
		if err == nil || c.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want exit 1 and %q in\n%s", args, err, want, out)
		}
		if strings.Contains(string(out), "secret") {
			t.Errorf("%s: the password is shown:\n%s", args, out)
		}
	}
	if status := p.signalAndWait(t, syscall.SIGTERM); status != 0 {
		t.Errorf("exit status %d", status)
	}
}
