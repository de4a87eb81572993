package tracing_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// nginxConfig takes a port without TLS, one with TLS, a certificate, its key, and locations.
const nginxConfig = `daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
	server {
		listen 127.0.0.1:%d;
		listen 127.0.0.1:%d ssl;
		ssl_certificate %s;
		ssl_certificate_key %s;
		%s
	}
}`

// checkBehindNginx uses the page through nginx, under a path and another host name: with the location block of the
// manual, and with nothing but proxy_pass. The server requires TLS of its clients.
func checkBehindNginx(t *testing.T, b *browser) {
	nginx := harness.RequireTool(t, "nginx")
	cert, key := harness.NewAuthority(t).Issue(t, "proxy.test", "")
	srv := harness.StartBinary(t, fmt.Sprintf("ui: true\ntls { cert_file: %q, key_file: %q }", cert, key))
	manual, err := os.ReadFile("../../docs/how-to/live-page.md")
	if err != nil {
		t.Fatal(err)
	}
	locations := string(regexp.MustCompile(`location /nats/ \{[^}]*\}`).Find(manual)) + "location /bare/ { proxy_pass http://127.0.0.1:8222/; }"
	dir := t.TempDir()
	plain := harness.FreePort(t)
	secure := harness.FreePort(t)
	config := fmt.Appendf(nil, nginxConfig, plain, secure, cert, key, strings.ReplaceAll(locations, "http://127.0.0.1:8222", srv.MonitorURL()))
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), config, 0o600); err != nil {
		t.Fatal(err)
	}
	proxy := exec.CommandContext(t.Context(), nginx, "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	proxy.Stderr = t.Output()
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { proxy.Wait() })
	harness.WaitUntil(t, "nginx listens", func() bool {
		c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", secure))
		return err == nil && c.Close() == nil
	})
	b.request("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil) // it does not know the test's authority
	for _, page := range []string{
		fmt.Sprintf("https://proxy.test:%d/nats/", secure), fmt.Sprintf("http://proxy.test:%d/nats/", plain),
		fmt.Sprintf("https://proxy.test:%d/bare/ui", secure),
	} {
		b.openLive(page, "", screens[0])
		b.await(`one("#map") && text("#state").startsWith("1 server")`)
		b.click(`nav [href$="explain"]`)
		b.fill("#where", "subject", "orders.new")
		if asks := eval[bool](b, `Boolean(document.querySelector("[name=password], [name=credentials]"))`); asks != strings.HasPrefix(page, "https:") {
			t.Errorf("%s asks for secrets: %v", page, asks)
		}
		if got := b.explain(); !strings.HasPrefix(got, "Not delivered (no interest)") {
			t.Errorf("%s: the form is answered with %q", page, got)
		}
	}
	// Chromium remarks that it applies this header only with TLS.
	b.problems = slices.DeleteFunc(b.problems, func(p string) bool { return strings.Contains(p, "Cross-Origin-Opener-Policy header has been ignored") })
}
