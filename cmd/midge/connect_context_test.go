package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// saveFile writes a file below dir, and returns its path.
func saveFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Flags override variables, and variables override the context, as with the nats command.
func TestConnectAsNATSUsersDo(t *testing.T) {
	keys, _ := nkeys.CreateUser()
	seed, _ := keys.Seed()
	public, _ := keys.PublicKey()
	accounts := fmt.Sprintf("accounts { A { users: [{user: a, password: pa}] }, B { users: [{user: b, password: pb}] }, K { users: [{nkey: %s}] } }", public)
	one, two := harness.StartEmbedded(t, "server_name: one\n"+accounts).URL(), harness.StartEmbedded(t, "server_name: two\n"+accounts).URL()
	withToken := harness.StartEmbedded(t, "server_name: three\nauthorization { token: s3 }").URL()
	home := t.TempDir()
	context := func(name, url, more string) string {
		return saveFile(t, home, ".config/nats/context/"+name+".json", fmt.Sprintf("{\"url\": %q,\n%s}", url, more))
	}
	context("a", one, `"user": "a", "password": "pa"`)
	file := savedOnWindows(t, context("b", two, `"user": "b", "password": "env://PW", "inbox_prefix": "mine"`))
	context("k", one, `"nkey": "~/$PW.nk"`)
	context("socks", one, `"socks_proxy": "proxy"`)
	context("broken", one, `"user": a`)
	seedFile := saveFile(t, home, "pb.nk", string(seed))
	saveFile(t, home, ".config/nats/context.txt", "\ufeffa \r\n")
	for _, c := range []struct{ env, args, want string }{
		{"", "", `"one" "A"`},
		{"", "-s " + two + " -T -H Color:red", `"two" "A" "red"`},
		{"NATS_URL=" + two, "", `"two" "A"`},
		{"NATS_URL=" + two, "-s " + one, `"one"`},
		{"NATS_URL=" + one + " MIDGE_SERVER=" + two, "", `"two"`},
		{"NATS_USER=b NATS_PASSWORD=pb", "", `"one" "B"`},
		{"NATS_PASSWORD=pb", "--user b", `"one" "B"`},
		{"NATS_NKEY=" + seedFile, "", `"K"`},
		{"NATS_NKEY=" + seedFile, "--user b --password pb", `"B"`},
		{"NATS_SEED=" + string(seed), "", `"K"`},
		{"NATS_CONTEXT=b", "", `"two" "B" "mine.`},
		{"NATS_CONTEXT=b", "--context k", `"one" "K"`},
		{"", "--context k --user b --password pb", `"one" "B"`},
		{"", "--context " + file, `"two" "B"`},
		{"NATS_TOKEN=s3", "-s " + withToken, `"three"`},
		{"", "--user s3 -s " + withToken, `"three"`},
		{"", "--no-context -s " + one, "Authorization"},
		{"XDG_CONFIG_HOME=" + t.TempDir(), "-s " + one, "Authorization"},
		{"", "--password wrong", `Authorization context \"a\"`},
		{"", "--context none -s " + one, "none.json --no-context"},
		{"", "--context socks", "socks_proxy"},
		{"", "--context broken -s " + one, "broken.json: line 2:"},
		{"", "--creds " + seedFile, "JWT --nkey"},
		{"", "--tlsca " + seedFile, "PEM"},
		{"NATS_TIMEOUT=soon", "", "NATS_TIMEOUT"},
	} {
		env := map[string]string{"HOME": home, "PW": "pb"}
		for pair := range strings.FieldsSeq(c.env) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		p := newTestProgram(env)
		p.run(strings.Fields("trace x --json " + c.args))
		for want := range strings.FieldsSeq(c.want) {
			if got := p.out.String() + p.errs.String(); !strings.Contains(got, want) {
				t.Errorf("%s trace %s: no %s in\n%s", c.env, c.args, want, got)
			}
		}
	}
}

func TestEveryCommandThatConnectsTakesContexts(t *testing.T) {
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		if f := c.Flags().Lookup("server"); f != nil && strings.Contains(f.Usage, "url") && (f.Shorthand != "s" || c.Flags().Lookup("context") == nil) {
			t.Errorf("%s lacks -s or --context", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newTestProgram(nil).rootCommand())
}
