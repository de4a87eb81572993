package security_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// command returns a command that runs the binary with more environment variables. It is killed after a minute.
func (c *canaries) command(env []string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	c.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, harness.Binary(c.t), args...)
	cmd.Env = append(os.Environ(), env...)
	return cmd
}

// expectCommandFailure records the output of a command, which has to fail with a text.
func (c *canaries) expectCommandFailure(want string, env []string, args ...string) {
	c.t.Helper()
	out, err := c.command(env, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		c.t.Errorf("%q: %v, %s; want a failure with %q", args, err, out, want)
	}
	c.record(fmt.Sprintf("the error %q", want), out)
}

// privateKey returns the files of a certificate, and the text of its key, which is a secret.
func (c *canaries) privateKey() (certFile, key string) {
	certFile, keyFile := harness.NewAuthority(c.t).Issue(c.t, "server", "")
	key = string(testutil.Must(os.ReadFile(keyFile)))
	c.add("private key", strings.Split(key, "\n")[1])
	return certFile, key
}

// checkFaultyConfigurations runs "midge check" on configurations that have a mistake in or next to a secret. That
// command shows the same errors as a start, -t and a reload, and also quotes the faulty lines.
func checkFaultyConfigurations(c *canaries) {
	op := c.key(nkeys.CreateOperator)
	account := c.key(nkeys.CreateAccount)
	user := c.key(nkeys.CreateUser)
	certFile, key := c.privateKey()
	c.add("number", "73952846102837465019")
	for _, tc := range [][2]string{
		{`authorization { user: a, password: <beside>, timout: 1 }`, "timout"},
		{`authorization { user: a, pasword: "<misspelled>" }`, "pasword"},
		{`authorization { user: a, password: $<dollar> }`, "can not be found"},
		{`authorization { user: a, password: a <blank> }`, "terminator"},
		{`authorization { user: a, password: a,<comma> }`, "Parse error"},
		{`authorization { user: a, password: "<unclosed> }`, "EOF"},
		{"authorization { user: a, password: <nbsp>\u00a0}", "no-break space"},
		{`authorization { user: a, password: 73952846102837465019 }`, "out of the range"},
		{`authorization { user: a, password: $FROM_ENVIRONMENT }`, "FROM_ENVIRONMENT"},
		{"X: <variable>, prot: 1\nauthorization { token: $X }", "prot"},
		{`authorization { users: {user: a, password: <map>} }`, "to be an array"},
		{`leafnodes { authorization { users: [[{user: a, password: <nested>}]] } }`, "to be a map"},
		{`authorization { users: ["a:<pair>"] }`, "to be a map"},
		{`authorization { users: [{nkey: ` + user.seed + `}] }`, "Not a valid public nkey"},
		{`accounts { A { nkey: ` + account.seed + ` } }`, "Not a valid public nkey"},
		{`trusted_keys: [` + op.seed + `]`, "trust key"},
		{`operator: ` + op.seed, "operator JWT"},
		{`default_sentinel: ` + c.bearer("sentinel", account, nil), "default sentinel"},
		{`jetstream { key: <storekey>, cipher: rot13 }`, "cipher"},
		{fmt.Sprintf("tls { cert_file: %q, key_file: %q }", certFile, key), "certificate/key pair"},
		{`listen: "nats://a:<listen>@127.0.0.1:1"`, "could not parse"},
		{`cluster { routes: ["nats://<routetoken>@a b", "r:<noscheme>@a:1", "nats://r:a <inurl>@a:1"] }`, "route url"},
		{`gateway { name: A, port: -1, gateways: ["nats://g:<entry>@a:1"] }`, "to be a map"},
		{`leafnodes { remotes: [{url: "nats://<twice>@a:1"}, {url: "nats://<twice>@a:1"}] }`, "duplicate remote"},
		{`leafnodes { remotes: [{url: "nats://a:1", proxy { url: "socks://p:<proxy>@a:1" }}] }`, "proxy url"},
		{`trace { otlp { headers { "Authorization: Basic <name>": "=" } } }`, "HTTP header"},
		{"trace { otlp {\nheaders {\nAuthorization: \"<value>\" x\n}}}", "terminator"},
		{`trace { otlp { url: "ftp://o:<otlp>@a/?a=<otlpquery>" } }`, "that of a collector"},
	} {
		c.expectCommandFailure(tc[1], []string{c.fill("FROM_ENVIRONMENT=$<environment>")}, "check", "-c", c.file(c.fill("%s\n", tc[0])))
	}
}

// runFaultyCommands gives commands secrets that are wrong, malformed or in the wrong place.
func runFaultyCommands(c *canaries) {
	srv := c.start("hub", c.fill(`authorization { users: [{user: app, password: <app>}] }`))
	user, collector := c.key(nkeys.CreateUser), "http://"+c.echoServer()
	creds := string(testutil.Must(jwt.FormatUserConfig(c.bearer("creds", c.key(nkeys.CreateAccount), func(u *jwt.UserClaims) { u.Subject = user.public }),
		[]byte(user.seed))))
	op := c.key(nkeys.CreateOperator)
	resolver := func(url string) []string {
		return []string{
			"-c",
			c.file(c.fill("listen: \"127.0.0.1:-1\"\noperator: %s\nresolver: 'URL(%s)'", testutil.Must(jwt.NewOperatorClaims(op.public).Encode(op)), url)),
		}
	}
	export := []string{"trace", "export", "traces", "--server", srv.URL(), "--otlp", collector, "--headers"}
	for _, tc := range []struct {
		want string
		args []string
	}{
		{"could not fetch", resolver("http://r:<resolver>@" + c.echoServer())},
		{"could not fetch", resolver("http://<resolvertoken>@" + c.deadEnd() + "/?a=<resolverquery>")},
		{"invalid cluster url", []string{"-t", "-c", c.file("port: -1"), "--cluster", c.fill("nats://r:<cluster>/x@127.0.0.1:1")}},
		{"Authorization Violation", []string{"trace", "work", "--server", c.fill("nats://app:<wrong>@%s", srv.Addr())}},
		{"not a valid url", []string{"explain", "work", "--as", "app", "--server", c.fill("nats://app:<malformed> x@%s", srv.Addr())}},
		{"credentials file", []string{"trace", "work", "--server", srv.URL(), "--creds", creds}},
		{"nkey file", []string{"trace", "work", "--server", srv.URL(), "--nkey", user.seed}},
		{"nkey file", []string{"trace", "work", "--server", srv.URL(), "--nkey", c.file(user.seed[:57])}},
		{"unhealthy", []string{"healthcheck", "--url", c.fill("http://h:<health>@%s", c.deadEnd())}},
		{"HTTP header", append(export, c.fill("Authorization: Basic <colon>=="))},
		{"--headers", append(export, c.fill(`Api-Key=<quote>"`))},
	} {
		c.expectCommandFailure(tc.want, nil, tc.args...)
	}
	config := c.file(c.fill(`authorization { users: [{user: app, password: <app>}] }`))
	for want, args := range map[string][]string{
		"app": {"explain", "-c", config, "--json", "--as", "app", "work"}, "--server": {"trace", "--help"}, "bad flag": {"-t", c.fill("---pass=<dashes>")},
	} {
		// the status varies
		out, _ := c.command([]string{c.fill("MIDGE_SERVER=nats://app:<app>@%s", srv.Addr()), c.fill("MIDGE_PASS=<app>")}, args...).CombinedOutput()
		c.record(args[0], out)
		c.await(args[0], want)
	}
}

// runWithEnvironment starts a server with secrets in its arguments, and with faulty ones in the
// variables of OpenTelemetry. It runs all the same. [O-10]
func runWithEnvironment(c *canaries) {
	port := harness.FreePort(c.t)
	cmd := c.command([]string{
		"OTEL_TRACES_EXPORTER=otlp", c.fill("OTEL_EXPORTER_OTLP_ENDPOINT=http://<endpoint>@%s", c.echoServer()),
		c.fill("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=ftp://o:<scheme>@a"), c.fill("OTEL_EXPORTER_OTLP_TRACES_HEADERS=Api-Key <blank>"),
		c.fill("OTEL_EXPORTER_OTLP_HEADERS=Authorization: Basic <colon>=="),
	}, "-DV", "-a", "127.0.0.1", "-p", "-1", "--profile", fmt.Sprint(port), "--user", "app", "--pass", c.secret("argument"))
	log := testutil.Must(cmd.StderrPipe())
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(log); lines.Scan(); {
			c.record("the log", lines.Bytes())
		}
	}()
	defer func() {
		_ = cmd.Process.Signal(os.Interrupt) // it may have ended
		<-done
		if err := cmd.Wait(); err != nil {
			c.t.Error(err)
		}
	}()
	c.await("the log", "OTEL_EXPORTER_OTLP_HEADERS is ignored", "profiling port", "Server is ready")
	page := testutil.Must(http.Get(fmt.Sprintf("http://127.0.0.1:%d/debug/pprof/cmdline", port)))
	defer page.Body.Close()
	c.record("the profiling port", testutil.Must(io.ReadAll(page.Body)))
	c.await("the profiling port", harness.Binary(c.t))
}
