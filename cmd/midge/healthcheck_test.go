package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Without flags, the health check finds a way to reach the server, whichever ports the server's configuration opens. It
// needs no credentials.
func TestHealthcheckFindsLocalServer(t *testing.T) {
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	writeCertificate(t, cert, key)
	tls := fmt.Sprintf("cert_file: %q, key_file: %q", cert, key)
	for name, config := range map[string]string{
		"no monitoring":                 `authorization { user: u, password: p }`,
		"monitoring":                    `http: "127.0.0.1:-1"`,
		"monitoring below a path":       `http: "127.0.0.1:-1", http_base_path: "/a/b"`,
		"monitoring by TLS":             `https: "127.0.0.1:-1", tls { ` + tls + ` }`,
		"TLS":                           `tls { ` + tls + ` }`,
		"TLS first, with a certificate": `tls { ` + tls + fmt.Sprintf(`, ca_file: %q, verify: true, handshake_first: true }`, cert),
		"monitoring that is not on yet": `max_payload: 1k # http: 1`,
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "x.conf")
			write := func(text string) {
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write("listen: \"127.0.0.1:-1\"\n" + config)
			p := startProcess(t, nil, "-c", file)
			client, err := url.Parse(p.ready.Client)
			if err != nil {
				t.Fatal(err)
			}
			// Rewrite the file with the ports that the server chose, so that the health check can read them from it.
			config = strings.ReplaceAll(config, "# http: 1", "\nhttp: \"127.0.0.1:1\"")
			if monitor, err := url.Parse(p.ready.Monitor); err == nil && monitor.Host != "" {
				config = strings.Replace(config, "127.0.0.1:-1", monitor.Host, 1)
			}
			write(fmt.Sprintf("listen: %q\n%s", client.Host, config))

			check := func() (string, error) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				c := newTestProgram(nil)
				h := &healthcheck{procDir: fakeProc(t, "midge", "-c", file), port: 1}
				err := h.checkLocalServer(ctx, &c.program)
				return c.out.String(), err
			}
			if out, err := check(); err != nil || out != "ok\n" {
				t.Errorf("a well server: %q, %v", out, err)
			}
			if err := p.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if log, err := io.ReadAll(p.log); err != nil || bytes.Contains(log, []byte("[ERR]")) {
				t.Errorf("the check left errors in the log: %v\n%s", err, log)
			}
			_ = p.Wait() // the exit status does not matter here
			if out, err := check(); err == nil {
				t.Errorf("a server that is gone: %q", out)
			}
		})
	}
}

// The advice for a certificate from an unknown authority names the flag that helps.
func TestHealthcheckWithUnknownAuthority(t *testing.T) {
	dir := t.TempDir()
	cert := filepath.Join(dir, "cert.pem")
	key := filepath.Join(dir, "key.pem")
	file := filepath.Join(dir, "x.conf")
	writeCertificate(t, cert, key)
	config := fmt.Sprintf(`listen: "127.0.0.1:-1", https: "127.0.0.1:-1", tls { cert_file: %q, key_file: %q }`, cert, key)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"healthcheck", "--timeout", "1m", "--url", startProcess(t, nil, "-c", file).ready.Monitor}
	p := newTestProgram(nil)
	if status := p.run(args); status != 1 || !strings.Contains(p.errs.String(), "--tlscacert") {
		t.Errorf("without the authority: exit %d, %s", status, &p.errs)
	}
	p = newTestProgram(nil)
	if status := p.run(append(args, "--tlscacert", cert)); status != 0 {
		t.Errorf("with the authority: exit %d, %s", status, &p.errs)
	}
}

// fakeProc returns a /proc in which one server of this program runs.
func fakeProc(t *testing.T, args ...string) string {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	proc := t.TempDir()
	dir := filepath.Join(proc, "7")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "cmdline"), []byte(strings.Join(args, "\x00")+"\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(exe, filepath.Join(dir, "exe")); err != nil {
		t.Fatal(err)
	}
	return proc
}
