package main

import (
	"errors"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// On a server with a single user or a token, the errors show the lines that make the commands work.
func TestAdviceRewritesAuthorization(t *testing.T) {
	t.Parallel()
	for config, login := range map[string]string{
		"authorization { user: app, password: pw }": "--user app --password pw",
		"authorization { token: pw }":               "--token pw",
	} {
		s, file := startWithDevFlag(t, false, config)
		var lines []string
		for _, command := range []string{"trace watch a.>", "explain a"} {
			out := runCommand(command + " --account $G -s " + s.ClientURL() + " " + login)
			lines = regexp.MustCompile(`(accounts|authorization) \{.*`).FindAllString(out, -1)
			if len(lines) != 2 || !strings.Contains(out, "If it has a token") {
				t.Fatalf("%s: midge %s:\n%s", config, command, out)
			}
		}
		advised := strings.NewReplacer("a secret", "secret", "USER", "app", "PASSWORD", "pw").Replace(strings.Join(lines, "\n"))
		reloadWith(t, s, file, advised)
		harness.Subscribe(t, harness.ConnectTo(t, s.ClientURL(), nats.UserInfo("app", "pw")), "a")
		if out := runCommand("explain a --as app --user admin --password secret -s " + s.ClientURL()); !strings.Contains(out, ": delivered") {
			t.Errorf("with %s:\n%s", advised, out)
		}
		if nc, err := harness.DialTo(s.ClientURL()); !errors.Is(err, nats.ErrAuthorization) {
			nc.Close()
			t.Errorf("with %s, a client without credentials got %v, want an authorization violation", advised, err)
		}
	}
}

func TestConnectionErrorPrecedesMissingAccount(t *testing.T) {
	t.Parallel()
	s, _ := startWithDevFlag(t, false, "authorization { user: app, password: pw }")
	// The listener keeps its port, so that no server of another test can take it.
	notNATS, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer notNATS.Close()
	go func() {
		for c, err := notNATS.Accept(); err == nil; c, err = notNATS.Accept() {
			c.Close()
		}
	}()
	for command, missing := range map[string]string{"trace watch >": "a watch needs the account", "explain a": "the publisher is missing"} {
		for flags, want := range map[string]string{
			notNATS.Addr().String(): "connect to ",
			s.ClientURL():           "Authorization Violation",
			s.ClientURL() + " --user app --password wrong": "Authorization Violation",
			s.ClientURL() + " --user app --password pw":    missing,
		} {
			p := newTestProgram(nil)
			status := p.run(strings.Fields(command + " --timeout 1m --no-context -s " + flags))
			if headline, _, _ := strings.Cut(p.errs.String(), "\n"); status != 1 || !strings.Contains(headline, want) {
				t.Errorf("midge %s -s %s: status %d and %q, want 1 and %q", command, flags, status, headline, want)
			}
		}
	}
}

func TestExplainOutsideSystemAccount(t *testing.T) {
	t.Parallel()
	for config, login := range map[string]string{
		"": "",
		"accounts { A { users: [{user: app, password: pw}] } }": "--user app --password pw",
	} {
		s, _ := startWithDevFlag(t, false, "server_name: n1\n"+config)
		out := runCommand("explain a --account $G -s " + s.ClientURL() + " " + login)
		if !strings.Contains(out, `: server "n1" offers no explanations to this user`) {
			t.Errorf("with %q:\n%s", config, out)
		}
	}
}

func TestAdviceFitsTheRefusal(t *testing.T) {
	t.Parallel()
	s, _ := startWithDevFlag(t, false, "authorization { user: app, password: pw }")
	full, _ := startWithDevFlag(t, false, "max_connections: 1")
	harness.ConnectTo(t, full.ClientURL())
	for flags, want := range map[string]string{
		s.ClientURL(): giveCredentialsAdvice,
		s.ClientURL() + " --user app --password wrong": "the password is wrong",
		s.ClientURL() + " --password pw":               "add --user",
		s.ClientURL() + " --user app":                  "did not accept the token",
		full.ClientURL():                               "raise its max_connections",
	} {
		if out := runCommand("find --id 1 --timeout 1m --no-context -s " + flags); !strings.Contains(out, want) {
			t.Errorf("with %s: got %q, want %q", flags, out, want)
		}
	}
}
