package security_test

// This file applies the nsc commands that midge prints. [I-17]

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// nscStore has the claims of an account and one user. It edits them as nsc 2.15 does.
type nscStore struct {
	t       *testing.T
	realm   *realm
	sys     *nats.Conn
	account *jwt.AccountClaims
	scope   *jwt.UserScope
	user    *jwt.UserClaims

	accountKey, scopeKey, userKey key
	creds                         string // the file that the client has
}

// startNSCServer starts a server to which accounts can be pushed.
func startNSCServer(t *testing.T) (*realm, harness.Server) {
	r := newRealm(t)
	return r, harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()))+fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
}

// newNSCStore pushes a new account. Its user has the permissions p, from the JWT that "nsc edit TARGET" changes.
func newNSCStore(t *testing.T, r *realm, srv harness.Server, target string, p jwt.Permissions) *nscStore {
	asSystem, _ := user(t, r.system, nil)
	s := &nscStore{
		t: t, realm: r, sys: harness.Connect(t, srv, asSystem), scope: jwt.NewUserScope(), creds: filepath.Join(t.TempDir(), "user.creds"),
		accountKey: newKey(t, nkeys.CreateAccount), scopeKey: newKey(t, nkeys.CreateAccount), userKey: newKey(t, nkeys.CreateUser),
	}
	s.account, s.user = jwt.NewAccountClaims(s.accountKey.public), jwt.NewUserClaims(s.userKey.public)
	s.account.Limits.MemoryStorage, s.scope.Key = -1, s.scopeKey.public
	s.account.SigningKeys.AddScopedSigner(s.scope)
	if target == "signing-key" {
		s.user.IssuerAccount, s.user.UserPermissionLimits = s.accountKey.public, jwt.UserPermissionLimits{}
	}
	*s.findPermissions(target) = p
	s.push()
	s.writeCredentials()
	return s
}

func (s *nscStore) findPermissions(target string) *jwt.Permissions {
	return map[string]*jwt.Permissions{
		"user": &s.user.Permissions, "account": &s.account.DefaultPermissions, "signing-key": &s.scope.Template.Permissions,
	}[target]
}

func (s *nscStore) push() { push(s.t, s.sys, encode(s.t, s.account, s.realm.operator)) }

func (s *nscStore) writeCredentials() {
	issuer := s.accountKey
	if s.user.IssuerAccount != "" {
		issuer = s.scopeKey
	}
	check(s.t, os.WriteFile(s.creds, testutil.Must(jwt.FormatUserConfig(encode(s.t, s.user, issuer), testutil.Must(s.userKey.Seed()))), 0o600))
}

var nscCommand = regexp.MustCompile(`nsc edit (user|account|signing-key) (?:NAME|--sk KEY) --(allow-pub|allow-sub|allow-pubsub|rm) (?:'([^']*)'|ENTRY)`)

// edit runs those commands in a remedy whose conditions hold for the permissions.
func (s *nscStore) edit(remedy string) {
	for _, command := range nscCommand.FindAllStringSubmatch(remedy, -1) {
		p := s.findPermissions(command[1])
		flag := command[2]
		subject := command[3]
		mayOnlyRespond := p.Resp != nil && strings.Contains(remedy, "or a response permission")
		if strings.Contains(flag, "pub") && (len(p.Pub.Allow) > 0 || mayOnlyRespond) {
			p.Pub.Allow.Add(subject)
		}
		if strings.Contains(flag, "sub") && len(p.Sub.Allow) > 0 {
			p.Sub.Allow.Add(subject)
		}
		if flag == "rm" { // each deny entry of these tests is to blame
			entries := append(append([]string{}, p.Pub.Deny...), p.Sub.Deny...)
			for _, list := range []*jwt.StringList{&p.Pub.Allow, &p.Pub.Deny, &p.Sub.Allow, &p.Sub.Deny} {
				list.Remove(entries...)
			}
		}
	}
}

func TestNSCRemediesForConsumersWork(t *testing.T) {
	t.Parallel()
	const pull = "$JS.API.CONSUMER.MSG.NEXT.S.c"
	r, srv := startNSCServer(t)
	for name, rules := range map[string]func() jwt.Permissions{
		"ack not allowed":  func() jwt.Permissions { return jwt.Permissions{Pub: jwt.Permission{Allow: []string{pull}}} },
		"ack denied":       func() jwt.Permissions { return jwt.Permissions{Pub: jwt.Permission{Deny: []string{"$JS.ACK.>"}}} },
		"pull not allowed": func() jwt.Permissions { return jwt.Permissions{Pub: jwt.Permission{Allow: []string{"$JS.ACK.>"}}} },
		"both lists": func() jwt.Permissions {
			return jwt.Permissions{Pub: jwt.Permission{Allow: []string{pull}, Deny: []string{"$JS.ACK.>"}}}
		},
		"only responses": func() jwt.Permissions { return jwt.Permissions{Resp: &jwt.ResponsePermission{MaxMsgs: 1}} },
	} {
		for _, target := range []string{"user", "account", "signing-key"} {
			t.Run(name+" in "+target, func(t *testing.T) {
				s := newNSCStore(t, r, srv, target, rules())
				asAdmin, _ := user(t, s.accountKey, func(c *jwt.UserClaims) { c.Pub.Allow.Add(">") })
				admin := harness.Connect(t, srv, asAdmin)
				harness.Request(t, admin, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
				harness.Request(t, admin, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"all"}}`)
				var x api.ConsumerExplanation
				workUntil := func(what string, isDone func() bool) {
					harness.Request(t, admin, "S", "job")
					worker := harness.Connect(t, srv, nats.UserCredentials(s.creds), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
					defer worker.Close()
					testutil.Must(worker.Subscribe("inbox", func(m *nats.Msg) { _ = m.Ack() })) // the explanation shows whether it has arrived
					check(t, worker.PublishRequest(pull, "inbox", []byte(`{"batch":2,"no_wait":true}`)))
					harness.WaitUntil(t, what, func() bool {
						harness.RequestJSON(t, admin, "$JS.API.STREAM.EXPLAIN.S.c", "", &x)
						return isDone()
					})
				}
				workUntil("the remedy has commands", func() bool { return strings.Contains(x.Remedy, "for an entry that denies it: nsc edit "+target) })
				s.edit(x.Remedy)
				if strings.HasSuffix(x.Remedy, "Then run nsc push.") {
					s.push()
				} else if strings.HasSuffix(x.Remedy, "Then give the client new credentials.") {
					s.writeCredentials()
				}
				workUntil("all jobs are done", func() bool { return x.IsWell() && x.NumPending == 0 && x.NumAckPending == 0 })
			})
		}
	}
}

// The user of midge trace --request may not use its inbox. [I-40]
func TestNSCRemediesForInboxWork(t *testing.T) {
	t.Parallel()
	r, srv := startNSCServer(t)
	only := func(subject string) jwt.Permission { return jwt.Permission{Allow: []string{subject}} }
	for name, c := range map[string]struct {
		target string
		rules  jwt.Permissions
	}{
		"publish":   {"user", jwt.Permissions{Pub: only("price")}},
		"subscribe": {"user", jwt.Permissions{Sub: only("other")}},
		"denied":    {"user", jwt.Permissions{Sub: jwt.Permission{Deny: []string{"_INBOX.>"}}}},
		"defaults":  {"account", jwt.Permissions{Sub: only("other")}},
		"scope":     {"signing-key", jwt.Permissions{Pub: only("price")}},
		"responses": {"user", jwt.Permissions{Resp: &jwt.ResponsePermission{MaxMsgs: 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newNSCStore(t, r, srv, c.target, c.rules)
			asService, _ := user(t, s.accountKey, func(c *jwt.UserClaims) { c.Pub.Allow.Add(">") })
			harness.Respond(t, harness.Connect(t, srv, asService), "price", func(*nats.Msg) []byte { return nil })
			trace := func(want int) string {
				t.Helper()
				run := harness.StartCommand(t, "trace", "--request", "price", "-s", srv.URL(), "--creds", s.creds)
				if status := run.Wait(t); (status == 0) != (want == 0) {
					t.Fatalf("exit status %d:\n%s%s", status, run.Stdout(), run.Stderr())
				}
				return run.Stdout() + run.Stderr()
			}
			remedy := trace(1)
			if !strings.Contains(remedy, "edit the signing key or the account instead, and run nsc push") {
				t.Fatalf("got %s", remedy)
			}
			s.edit(strings.ReplaceAll(remedy, "nsc edit user", "nsc edit "+c.target))
			if c.rules.Resp != nil { // the request itself is denied too
				s.findPermissions(c.target).Pub.Allow.Add("price")
			}
			s.push()
			s.writeCredentials()
			trace(0)
		})
	}
}

// An explanation names a forgotten import of a private export, and the message arrives once the JWT has it. [I-1]
func TestRemedyForForgottenImportInJWTWorks(t *testing.T) {
	t.Parallel()
	r, srv := startNSCServer(t)
	exporter, importer := newNSCStore(t, r, srv, "user", jwt.Permissions{}), newNSCStore(t, r, srv, "user", jwt.Permissions{})
	exporter.account.Exports.Add(&jwt.Export{Subject: "news", Type: jwt.Stream, TokenReq: true},
		&jwt.Export{Subject: "price", Type: jwt.Service, TokenReq: true})
	exporter.push()
	publisher := harness.Connect(t, srv, nats.UserCredentials(exporter.creds))
	sub := harness.Subscribe(t, harness.Connect(t, srv, nats.UserCredentials(importer.creds)), "news")
	explain := func(s *nscStore, subject string) string {
		question := fmt.Sprintf(`{"subject":%q,"account":%q}`, subject, s.accountKey.public)
		return string(harness.Request(t, s.sys, "$SYS.REQ.SERVER."+s.sys.ConnectedServerId()+".EXPLAIN", question).Data)
	}
	if answer := explain(importer, "price"); !strings.Contains(answer, "exports to those with an activation token") {
		t.Errorf("a private service: %s", answer)
	}
	if answer := explain(exporter, "news"); !strings.Contains(answer, "Have the exporter issue an activation token") {
		t.Fatalf("a private stream: %s", answer)
	}
	activation := jwt.NewActivationClaims(importer.accountKey.public)
	activation.ImportSubject, activation.ImportType = "news", jwt.Stream
	importer.account.Imports.Add(&jwt.Import{
		Subject: "news", Type: jwt.Stream, Account: exporter.accountKey.public, Token: encode(t, activation, exporter.accountKey),
	})
	importer.push()
	harness.Publish(t, publisher, "news", "")
	harness.Next(t, sub)
	if answer := explain(exporter, "news"); strings.Contains(answer, "does not import") {
		t.Errorf("after the remedy: %s", answer)
	}
}
