package security_test

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// canaries gives secrets recognizable values, collects all output of the servers, and fails the test at its end if
// that contains a secret.
type canaries struct {
	t       *testing.T
	mu      sync.Mutex
	secrets map[string]string // names by value
	output  map[string][]byte // by source
}

func newCanaries(t *testing.T) *canaries {
	c := &canaries{t: t, secrets: make(map[string]string), output: make(map[string][]byte)}
	t.Cleanup(c.search) // the first to be registered runs last, when the servers have stopped
	return c
}

func (c *canaries) add(name, value string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.secrets[value] = name
	return value
}

// secret returns the password or token of this name.
func (c *canaries) secret(name string) string { return c.add(name, "canary"+name+"x") }

var placeholder = regexp.MustCompile(`<(\w+)>`)

// fill replaces each <name> in a text by the secret of that name.
func (c *canaries) fill(format string, v ...any) string {
	return placeholder.ReplaceAllStringFunc(fmt.Sprintf(format, v...), func(p string) string { return c.secret(strings.Trim(p, "<>")) })
}

// keyPair is an nkey whose seed is a secret.
type keyPair struct {
	nkeys.KeyPair
	public, seed string
}

func (c *canaries) key(create func() (nkeys.KeyPair, error)) keyPair {
	pair := testutil.Must(create())
	k := keyPair{pair, testutil.Must(pair.PublicKey()), string(testutil.Must(pair.Seed()))}
	c.add("seed of "+k.public, k.seed[8:40])
	return k
}

// bearer returns a bearer token, whose signature is a secret.
func (c *canaries) bearer(name string, by keyPair, with func(*jwt.UserClaims)) string {
	claims := jwt.NewUserClaims(c.key(nkeys.CreateUser).public)
	claims.BearerToken = true
	if with != nil {
		with(claims)
	}
	token := testutil.Must(claims.Encode(by))
	c.add("bearer token "+name, token[strings.LastIndexByte(token, '.')+1:])
	return token
}

func (c *canaries) file(text string) string {
	name := filepath.Join(c.t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return name
}

func (c *canaries) record(source string, text []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.output[source] = append(append(c.output[source], text...), '\n')
}

// await waits until the recorded output of a source contains each of the texts. That proves that the search for secrets
// has real output to look at.
func (c *canaries) await(source string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		harness.WaitUntil(c.t, fmt.Sprintf("%q in %s", text, source), func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return bytes.Contains(c.output[source], []byte(text))
		})
	}
}

var base64Run = regexp.MustCompile(`[\w+/-]{16,}`)

// search looks for the secrets as they are, and in base64, as in a JWT or a Basic header.
func (c *canaries) search() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for source, text := range c.output {
		all := bytes.Clone(text)
		for _, run := range base64Run.FindAll(text, -1) {
			plain, _ := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_").Replace(string(run))) // keep what decodes before an error
			all = append(all, plain...)
		}
		for secret, name := range c.secrets {
			if i := bytes.Index(all, []byte(secret)); i >= 0 {
				c.t.Errorf("%s shows the secret %q: %q", source, name, all[max(0, i-200):min(len(all), i+100)])
			}
		}
	}
}

// start starts a server that logs all it can, and records its log when it has stopped.
func (c *canaries) start(name, config string) harness.Server {
	srv := harness.StartBinary(c.t, verbose(name, config))
	c.t.Cleanup(func() {
		srv.Stop(c.t)
		c.record("the log of "+name, []byte(srv.Log()))
	})
	return srv
}

func verbose(name, config string) string {
	return fmt.Sprintf("server_name: %s\ndebug: true\ntrace_verbose: true\nui: true\nconnect_error_reports: 1\n%s", name, config)
}

func (c *canaries) awaitLog(srv harness.Server, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		harness.WaitUntil(c.t, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(srv.Log(), text) })
	}
}

// watch records every message that a user can receive.
func (c *canaries) watch(source string, nc *nats.Conn) *nats.Conn {
	testutil.Must(nc.Subscribe(">", func(m *nats.Msg) { c.record(source, fmt.Appendf(nil, "%s %v %s", m.Subject, m.Header, m.Data)) }))
	harness.Flush(c.t, nc)
	return nc
}

// readPages records the monitoring pages, the metrics and the live page.
func (c *canaries) readPages(srv harness.Server, accounts ...string) {
	paths := []string{
		"/", "/varz", "/connz?auth=1&subs=detail&state=all", "/routez?subs=detail", "/gatewayz?accs=1&subs=detail", "/leafz?subs=1",
		"/subsz?subs=1", "/accountz", "/accstatz?unused=1", "/dropz", "/jsz?accounts=1&consumers=1&config=1", "/healthz?details=1", "/metrics", "/ui/",
	}
	for _, acc := range accounts {
		paths = append(paths, "/accountz?acc="+acc)
	}
	for _, path := range paths {
		status, body := harness.Get(c.t, srv, path)
		if status == http.StatusNotFound {
			c.t.Errorf("%s is not served", path)
		}
		c.record("the pages", body)
	}
	events := testutil.Must(http.Get(srv.MonitorURL() + "/ui/events"))
	defer events.Body.Close()
	c.record("the live page", testutil.Must(bufio.NewReader(events.Body).ReadBytes('\n')))
}

// submitLivePageForm records the live page's response to its form.
func (c *canaries) submitLivePageForm(srv harness.Server, form url.Values) {
	form.Set("subject", "work")
	response := testutil.Must(http.PostForm(srv.MonitorURL()+"/ui/where", form))
	defer response.Body.Close()
	c.record("the live page", testutil.Must(io.ReadAll(response.Body)))
}

// askSystem records the responses of the system's services. A watcher gets those of the other servers.
func (c *canaries) askSystem(sys, app *nats.Conn, account string) {
	const all = `{"auth":true,"state":2,"subscriptions":true,"accounts":true,"config":true}`
	ask := func(nc *nats.Conn, subject string) {
		c.record("the replies", harness.Request(c.t, nc, subject, all).Data)
	}
	for page := range strings.FieldsSeq("VARZ CONNZ ROUTEZ GATEWAYZ LEAFZ SUBSZ ACCOUNTZ JSZ HEALTHZ STATSZ EXPVARZ IDZ") {
		ask(sys, "$SYS.REQ.SERVER.PING."+page)
	}
	for page := range strings.FieldsSeq("CONNZ LEAFZ SUBSZ INFO STATZ") {
		ask(sys, "$SYS.REQ.ACCOUNT."+account+"."+page)
	}
	for _, subject := range []string{"$SYS.REQ.ACCOUNT.PING.CONNZ", "$SYS.REQ.SERVER.PING.CONNZ", "$SYS.REQ.USER.INFO"} {
		ask(app, subject)
	}
}

// echoServer returns the address of an HTTP server that refuses everything and quotes the request's
// credentials, as collectors and proxies do. It records the bodies, which are spans.
func (c *canaries) echoServer() string {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the server may stop meanwhile
		c.record("the spans", body)
		http.Error(w, fmt.Sprint(r.Header.Get("Authorization"), " ", r.Header.Get("Api-Key"), " ", r.URL), http.StatusUnauthorized)
	}))
	c.t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

// deadEnd returns an address at which every connection is closed at once.
func (c *canaries) deadEnd() string {
	l := testutil.Must(net.Listen("tcp", "127.0.0.1:0"))
	c.t.Cleanup(func() { l.Close() })
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			nc.Close()
		}
	}()
	return l.Addr().String()
}

// sendBadLogins sends wrong and malformed credentials to ports, and records the responses.
func (c *canaries) sendBadLogins(bearer string, addrs ...string) {
	seed := c.key(nkeys.CreateUser).seed
	for _, addr := range addrs {
		for _, line := range []string{
			`CONNECT {"user":"app","pass":"<wrong>"}`, `CONNECT {"user":"app","P\u0061ss":"<escaped>","password":"<unknown>"}`,
			`CONNECT {"user":"<urltoken>","auth_token":"<urltoken>"}`, `CONNECT {"user":"app","pass":"<cut>`, `CONNECT {"pass":["<list>"]}`,
			`CONNECT {"nkey":"` + seed + `","sig":"<sig>"}`, `CONNECT {"jwt":"` + bearer + `"}`, `CONNECT {"jwt":"` + bearer + `\n` + seed + `"}`,
			`CONNECT{"pass":"<noblank>"}`, `CONNEKT {"pass":"<typo>"}`, `CONNECT {"pass":"<long>","name":"` + strings.Repeat(rand.Text(), 200) + `"}`,
			"GET / HTTP/1.1\r\nCookie jwt=<cookie>\r\n",
		} {
			nc := testutil.Must(net.Dial("tcp", addr))
			_, _ = io.WriteString(nc, c.fill("%s\r\n", line)) // the server may close first
			_ = nc.(*net.TCPConn).CloseWrite()
			response, _ := io.ReadAll(nc) // it may end with a reset
			c.record("the refusals", response)
			nc.Close()
		}
	}
}
