package security_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// stuckStream is a stream S on the subject s, in an account that a JWT defines.
type stuckStream struct {
	server harness.Server
	nc     *nats.Conn
	js     nats.JetStreamContext
	creds  string // of a user who may do everything
}

func startStuckStream(t *testing.T, r *realm, with func(*jwt.AccountClaims)) *stuckStream {
	account := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
		with(c)
	})
	s := &stuckStream{server: harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, account)+fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))}
	s.creds, _ = writeCredentials(t, r.app, func(c *jwt.UserClaims) { c.Pub.Allow.Add(">") })
	s.nc = harness.Connect(t, s.server, nats.UserCredentials(s.creds))
	var err error
	s.js, err = s.nc.JetStream(nats.MaxWait(time.Minute))
	check(t, err)
	_, err = s.js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}})
	check(t, err)
	return s
}

// consume creates a push consumer, and returns its first delivery to nc.
func (s *stuckStream) consume(t *testing.T, nc *nats.Conn, name string, policy nats.AckPolicy) *nats.Msg {
	sub := harness.Subscribe(t, nc, "to."+name)
	_, err := s.js.AddConsumer("S", &nats.ConsumerConfig{Durable: name, DeliverSubject: sub.Subject, AckPolicy: policy})
	check(t, err)
	_, err = s.js.Publish("s", nil)
	check(t, err)
	return harness.Next(t, sub)
}

// awaitExplanation publishes messages until the server's explanation of a consumer has a text. It then checks that
// midge explain prints that text and the other phrases.
func (s *stuckStream) awaitExplanation(t *testing.T, consumer, text string, phrases ...string) {
	t.Helper()
	harness.WaitUntil(t, "the explanation has "+text, func() bool {
		_, err := s.js.Publish("s", nil)
		check(t, err)
		var x struct{ Text string }
		harness.RequestJSON(t, s.nc, "$JS.API.STREAM.EXPLAIN.S."+consumer, "", &x)
		return strings.Contains(x.Text, text)
	})
	harness.StartCommand(t, "explain", "--stream", "S", "--consumer", consumer, "-s", s.server.URL(), "--creds", s.creds).
		AwaitOutput(t, append(phrases, text)...)
}

// The remedy edits the JWT that the permissions come from. [I-10]
func TestDeniedAckHasNSCCommand(t *testing.T) {
	t.Parallel()
	r, signer := newRealm(t), newKey(t, nkeys.CreateAccount)
	s := startStuckStream(t, r, func(c *jwt.AccountClaims) {
		scope := jwt.NewUserScope()
		scope.Key = signer.public
		scope.Template.Pub.Allow.Add("other")
		c.SigningKeys.AddScopedSigner(scope)
		c.DefaultPermissions.Pub.Allow.Add("other")
	})
	for name, c := range map[string]struct {
		issuer        key
		with          func(*jwt.UserClaims)
		rule, command string
	}{
		"own":      {r.app, func(c *jwt.UserClaims) { c.Pub.Allow.Add("other") }, "the user's JWT", "nsc edit user NAME"},
		"defaults": {r.app, nil, "the account's default permissions", "nsc edit account NAME"},
		"scoped": {
			signer, func(c *jwt.UserClaims) {
				c.IssuerAccount, c.UserPermissionLimits = r.app.public, jwt.UserPermissionLimits{}
			},
			"the scope of the user's signing key", "nsc edit signing-key --sk KEY",
		},
	} {
		as, _ := user(t, c.issuer, c.with)
		check(t, s.consume(t, harness.Connect(t, s.server, as), name, nats.AckExplicitPolicy).Ack())
		s.awaitExplanation(t, name, "("+c.rule+").", c.command+" --allow-pub '$JS.ACK.S."+name+".>'")
	}
}

// [I-10]
func TestConsumerOfExpiredClient(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	s := startStuckStream(t, r, func(*jwt.AccountClaims) {})
	as, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Name, c.Expires = "w", time.Now().Add(5*time.Second).Unix() })
	s.consume(t, harness.Connect(t, s.server, as, nats.Name("worker"), nats.NoReconnect()), "c", nats.AckNonePolicy)
	s.awaitExplanation(t, "c", "ago: its credentials have expired.", `Its last client "worker" (user w`, "Remedy: Issue new credentials for its user")
}
