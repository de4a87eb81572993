package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/reference/samples"
)

const (
	waitTimeout  = 30 * time.Second // limit for any wait on a server
	pollInterval = 50 * time.Millisecond
)

// sampleJob holds the state of generating one sample.
type sampleJob struct {
	sampleSpec
	workDir   string // working directory of the servers
	sampleDir string // what goes into the archive
	expect    expectation
	servers   []*server
}

func newJob(r sampleSpec) *sampleJob {
	j := &sampleJob{sampleSpec: r, workDir: must(os.MkdirTemp("", "midge-sample"))}
	j.sampleDir = filepath.Join(j.workDir, "sample")
	check(os.Mkdir(j.sampleDir, 0o700))
	version := must(exec.Command(*releases[r.release()], "--version").Output())
	j.expect = expectation{
		Release: strings.TrimPrefix(strings.TrimSpace(string(version)), "nats-server: v"),
		Kind:    samples.KindOf(r.name), Note: r.note, Cipher: r.cipher, Accounts: make(map[string][]stream),
	}
	if r.cipher != "" {
		j.expect.Key = encryptionKey
	}
	return j
}

func (j *sampleJob) cleanUp() {
	for _, s := range j.servers {
		s.signalAndWait(syscall.SIGKILL)
	}
	check(os.RemoveAll(j.workDir))
}

// saveStore copies the store of a server into a directory of the sample.
func (j *sampleJob) saveStore(s *server, dir string) {
	check(os.CopyFS(filepath.Join(j.sampleDir, dir, "jetstream"), os.DirFS(filepath.Join(s.storeDir, "jetstream"))))
}

// runNATSCLI runs the nats command without the user's own settings.
func (j *sampleJob) runNATSCLI(s *server, args ...string) {
	cmd := exec.Command(*natsCommand, append([]string{"--server", s.url}, args...)...)
	cmd.Env = []string{"HOME=" + j.workDir}
	if out, err := cmd.CombinedOutput(); err != nil {
		check(fmt.Errorf("%s: %w\n%s", cmd, err, out))
	}
}

// server is a nats-server on the loopback address.
type server struct {
	program, storeDir, config, url string
	cmd                            *exec.Cmd // nil while it does not run
}

// startServer starts the job's release of nats-server. The more argument holds additional configuration text.
func (j *sampleJob) startServer(name, more string) *server {
	addr := freeAddr()
	s := &server{
		program: *releases[j.release()], url: "nats://" + addr,
		storeDir: filepath.Join(j.workDir, name), config: filepath.Join(j.workDir, name+".conf"),
	}
	jetstream := fmt.Sprintf("store_dir: %q", s.storeDir)
	if j.cipher != "" {
		jetstream += fmt.Sprintf(", key: %q, cipher: %s", encryptionKey, j.cipher)
	}
	check(os.WriteFile(s.config, fmt.Appendf(nil, "listen: %s\nserver_name: %q\njetstream { %s }\n%s\n", addr, name, jetstream, more), 0o600))
	j.servers = append(j.servers, s)
	s.start()
	return s
}

func freeAddr() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	check(listener.Close())
	return listener.Addr().String()
}

func (s *server) start() {
	cmd := exec.Command(s.program, "-c", s.config)
	check(cmd.Start())
	s.cmd = cmd
}

func (s *server) stop() { s.signalAndWait(syscall.SIGTERM) }

func (s *server) signalAndWait(sig syscall.Signal) {
	if s.cmd != nil {
		check(s.cmd.Process.Signal(sig))
		_ = s.cmd.Wait() // the exit status only reports the signal
		s.cmd = nil
	}
}

// connect waits until JetStream responds. The connection ends with the server.
func (s *server) connect(options ...nats.Option) (nc *nats.Conn) {
	await(func() (err error) {
		nc, err = nats.Connect(s.url, append(options, nats.NoReconnect())...)
		return err
	})
	check(requestWithRetry(nc, "INFO", "", nil))
	return nc
}

// await polls until missing returns nil.
func await(missing func() error) {
	deadline := time.Now().Add(waitTimeout)
	for err := missing(); err != nil; err = missing() {
		if time.Now().After(deadline) {
			check(err)
		}
		<-time.After(pollInterval)
	}
}
