package security_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

const (
	// verifyPeers switches ocsp_peer on in a listener's tls block.
	verifyPeers  = "verify: true, ocsp_peer { verify: true, ca_timeout: 15 }"
	noCache      = "ocsp_cache: false\n"
	stapleAlways = "ocsp { mode: always }\n"
)

// peersWith is verifyPeers with more options.
func peersWith(options string) string {
	return strings.TrimSuffix(verifyPeers, " }") + ", " + options + " }"
}

// cacheIn returns the option for a cache in a directory.
func cacheIn(dir string) string { return fmt.Sprintf("ocsp_cache { local_store: %q }\n", dir) }

// admits reports whether a client with a certificate is served.
func admits(url string, c *certificate, options ...nats.Option) bool {
	nc, err := harness.DialTo(url, append(options, nats.Secure(c.client()))...)
	if err != nil {
		return false
	}
	nc.Close()
	return true
}

func expectAdmitted(t *testing.T, srv harness.Server, c *certificate, want bool) {
	t.Helper()
	if got := admits(srv.URL(), c); got != want {
		t.Fatalf("%s admitted: %v, want %v", c.cert.Subject, got, want)
	}
}

func expectLog(t *testing.T, srv harness.Server, text string) {
	t.Helper()
	harness.WaitUntil(t, "the log has "+text, func() bool { return strings.Contains(srv.Log(), text) })
}

// handshake starts TLS with a listener, after its INFO if it sends that first.
func handshake(t *testing.T, addr string, infoFirst bool, cfg *tls.Config) *tls.Conn {
	t.Helper()
	nc := testutil.Must(net.DialTimeout("tcp", addr, timeout))
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(timeout))
	if infoFirst {
		testutil.Must(bufio.NewReader(nc).ReadString('\n'))
	}
	tc := tls.Client(nc, cfg)
	_ = tc.Handshake() // the caller sees a failure in the state, or when it reads
	return tc
}

// served reports whether a client's connection gets a PONG, and closes it.
func served(tc *tls.Conn) bool {
	defer func() { _ = tc.Close() }()
	_, _ = tc.Write([]byte("CONNECT {\"verbose\":false}\r\nPING\r\n"))
	for lines := bufio.NewScanner(tc); lines.Scan(); {
		if lines.Text() == "PONG" {
			return true
		}
	}
	return false
}

// program is a server that the test embeds, for what the harness treats as a failure.
type program struct {
	*server.Server
	file string
}

func writeConfig(t *testing.T, file, config string) {
	t.Helper()
	if err := os.WriteFile(file, []byte("listen: \"127.0.0.1:-1\"\n"+config), 0o600); err != nil {
		t.Fatal(err)
	}
}

// embed creates a server without starting it. The server uses its own logger, so Start would exit the process on any
// error other than a revocation.
func embed(t *testing.T, config string) (*program, error) {
	t.Helper()
	p := &program{file: filepath.Join(t.TempDir(), "server.conf")}
	writeConfig(t, p.file, config)
	opts, err := server.ProcessConfigFile(p.file)
	if err != nil {
		return nil, err
	}
	opts.NoSigs, opts.LogFile = true, p.file+".log"
	p.Server, err = server.NewServer(opts)
	if err != nil {
		return nil, err
	}
	t.Cleanup(p.Shutdown)
	return p, nil
}

func runProgram(t *testing.T, config string) *program {
	t.Helper()
	p := testutil.Must(embed(t, config))
	p.Start()
	if p.StartError() != nil {
		t.Fatal(p.StartError())
	}
	return p
}

func (p *program) reload(t *testing.T, config string) error {
	t.Helper()
	writeConfig(t, p.file, config)
	return p.Reload()
}

func pool(cert *x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(cert)
	return p
}
