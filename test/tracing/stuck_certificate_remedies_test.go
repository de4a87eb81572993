package tracing_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

const failedHandshake = "has used a TLS certificate that has expired; a handshake with that certificate failed "

// tlsFixture has a server that verifies the certificates of its clients.
type tlsFixture struct {
	*fixture
	authority *harness.Authority
}

func newTLSFixture(t *testing.T, rest string) *tlsFixture {
	s := &tlsFixture{fixture: &fixture{T: t}, authority: harness.NewAuthority(t)}
	cert, key := s.authority.Issue(t, "server", "")
	block := fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: 30\n", cert, key, s.authority.File)
	srv := harness.StartEmbedded(t, serverConfig(t, "n0", block+rest))
	s.fixture = newFixture(t, harness.Connect(t, srv, s.issue(s.authority, "admin", time.Hour)...), srv, "")
	cert, key = s.authority.Issue(t, "admin", "")
	s.flags = []string{"--tlscacert", s.authority.File, "--tlscert", cert, "--tlskey", key}
	return s
}

// issue returns the options of a client with a new certificate.
func (s *tlsFixture) issue(by *harness.Authority, name string, validity time.Duration) []nats.Option {
	cert, key := by.IssueFor(s, x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(validity)})
	return []nats.Option{nats.Secure(s.authority.ClientTLSConfig()), nats.ClientCert(cert, key), nats.Name(name), nats.NoReconnect()}
}

// failHandshake connects until the server refuses the certificate, and has noted that.
func (s *tlsFixture) failHandshake(options []nats.Option) {
	const logged = "certificate has expired"
	before := strings.Count(s.server.Log(), logged)
	harness.WaitUntil(s, "the handshake fails", func() bool {
		nc, err := nats.Connect(s.server.URL(), options...)
		nc.Close()
		return err != nil && strings.Count(s.server.Log(), logged) > before
	})
}

func (s *tlsFixture) expectNoCertificate() {
	s.Helper()
	if x := s.ask(); strings.Contains(x.Text+x.Remedy, "certificate") {
		s.Errorf("%s\n%s", x.Text, x.Remedy)
	}
}

// A failed handshake is put down to the last client only if it had that very certificate. [I-18]
func TestExpiredCertificateOfLastClient(t *testing.T) {
	t.Parallel()
	s := newTLSFixture(t, "verify: true }")
	s.consume(`,"ack_policy":"none"`)
	s.publish("new", 2, 1)
	var worker []nats.Option
	var nc *nats.Conn
	harness.WaitUntil(t, "the worker connects before its certificate expires", func() bool {
		var err error
		worker = s.issue(s.authority, "worker", 2*time.Second)
		nc, err = nats.Connect(s.server.URL(), worker...)
		return err == nil
	})
	s.fetch(nc, 1)
	nc.Close()
	s.await("the worker has left", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "its connection") })

	s.failHandshake(s.issue(s.authority, "worker", -time.Minute))
	s.expectNoCertificate()

	s.failHandshake(worker)
	s.explain(api.CauseHealthy, `Its last client "worker"`, "It "+failedHandshake)
	s.consume(`,"ack_policy":"none"` + impatient)
	x := s.expect(api.CauseNoClient, "It "+failedHandshake)
	expectText(t, x.Remedy, "Renew the certificate")

	s.fetch(harness.Connect(t, s.server, s.issue(s.authority, "worker", time.Hour)...), 1)
	s.expect(api.CauseHealthy)
	s.expectNoCertificate()
}

// Without a last client, as after a restart, the certificate must be that of a user of the account. [I-18]
func TestExpiredCertificateOfUser(t *testing.T) {
	t.Parallel()
	s := newTLSFixture(t, `verify_and_map: true }
		accounts { SHOP { jetstream: enabled, users: [{user: "CN=admin"}, {user: "CN=worker"}] }, OTHER { users: [{user: "CN=other"}] } }`)
	s.consume(`,"ack_policy":"none"` + impatient)
	s.publish("new", 1, 1)
	s.failHandshake(s.issue(s.authority, "other", -time.Minute))
	s.failHandshake(s.issue(harness.NewAuthority(t), "worker", -time.Minute))
	s.expectNoCertificate()

	s.failHandshake(s.issue(s.authority, "worker", -time.Minute))
	x := s.expect(api.CauseNoClient, "The account's client (user CN=worker, on n0) "+failedHandshake, "Whether it uses this consumer is unknown.")
	expectText(t, x.Remedy, "If it is the missing client: Renew the certificate")

	s.fetch(harness.Connect(t, s.server, s.issue(s.authority, "worker", time.Hour)...), 1)
	s.expect(api.CauseHealthy)
}
