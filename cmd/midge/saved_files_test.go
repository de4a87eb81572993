package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// operatorFiles returns an operator's JWT, the configuration of its account, and the credentials of a user.
func operatorFiles(t *testing.T) (operatorJWT, config, creds string) {
	must := func(s string, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	operator, _ := nkeys.CreateOperator()
	account, _ := nkeys.CreateAccount()
	system, _ := nkeys.CreateAccount()
	user, _ := nkeys.CreateUser()
	seed, _ := user.Seed()
	text, err := jwt.FormatUserConfig(must(jwt.NewUserClaims(must(user.PublicKey())).Encode(account)), seed)
	a, s := must(account.PublicKey()), must(system.PublicKey())
	config = fmt.Sprintf("resolver: MEMORY\nsystem_account: %s\nresolver_preload {\n%s: %q\n%s: %q\n}\n",
		s, s, must(jwt.NewAccountClaims(s).Encode(operator)), a, must(jwt.NewAccountClaims(a).Encode(operator)))
	return must(jwt.NewOperatorClaims(must(operator.PublicKey())).Encode(operator)) + "\n", config, must(string(text), err)
}

// The server and the commands read their files however editors, shells and mail have saved them.
func TestFilesAsPeopleSaveThem(t *testing.T) {
	operator, config, creds := operatorFiles(t)
	authority := harness.NewAuthority(t)
	cert, key := authority.Issue(t, "localhost", "")
	for _, way := range []struct{ name, begin, newline string }{
		{"CRLF", "", "\r\n"}, {"CR", "", "\r"}, {"converted twice", "", "\r\r\n"}, {"byte-order mark", "\ufeff", "\n"},
		{"trailing blanks", "", " \t\n"}, {"indented", "  ", "\n  "}, {"double spaced", "\n", "\n\n"},
		{"no final newline", "", "\n"}, {"UTF-16", "", " \r\n"},
	} {
		t.Run(way.name, func(t *testing.T) {
			save := func(text string) string {
				if way.name == "no final newline" {
					text = strings.TrimSpace(text)
				}
				file := saveFile(t, t.TempDir(), "file", way.begin+strings.ReplaceAll(text, "\n", way.newline))
				if way.name == "UTF-16" {
					return savedOnWindows(t, file)
				}
				return file
			}
			resave := func(file string) string {
				text, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				return save(string(text))
			}
			ca := resave(authority.File)
			cert := resave(cert)
			key := resave(key)
			creds := save(creds)
			included := save(config)
			if way.name == "CR" { // the configuration parser refuses this, and says why
				included = saveFile(t, t.TempDir(), "file", config)
			}
			srv := harness.StartEmbedded(t, fmt.Sprintf("operator: %q\ninclude %q\ntls { cert_file: %q, key_file: %q, ca_file: %q, verify: true }",
				save(operator), included, cert, key, ca))
			context := " --context " + save(fmt.Sprintf("{\n\"creds\": %q,\n\"ca\": %q, \"cert\": %q, \"key\": %q\n}\n", creds, ca, cert, key))
			recorded := save(wantTrace(t, srv.URL(), "x --json"+context, 0))
			wantTrace(t, srv.URL(), "expect "+recorded+context+" --jwt "+creds+" --seed "+creds, 0)

			streams := map[string][]byte{}
			if _, err := readStreamOrServerConfig(save("{\n\"name\": \"S\"\n}\n"), &storeFlags{}, streams); err != nil || streams["S"] == nil {
				t.Errorf("a stream's configuration: %v, %q", err, streams)
			}
		})
	}
}
