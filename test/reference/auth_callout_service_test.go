package reference_test

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const (
	calloutSubject = "$SYS.REQ.USER.AUTH"
	xkeyHeader     = "Nats-Server-Xkey"
	grantedName    = "granted" // of the users that the service issues
)

var (
	// calloutAccount is the issuer of a configured callout, and the callout's account in operator mode.
	calloutAccount = newAccountKey("AUTH")
	calloutSigner  = newAccountKey("AUTH's signing key")
	appAccount     = newAccountKey("APP")
	appSigner      = newAccountKey("APP's signing key")
	appScope       = newAccountKey("APP's scoped signing key")
	serviceKey     = newUserKey("the service's key")
	serviceXkey    = newKey(nkeys.PrefixByteCurve, "the service's xkey")
)

// serviceOptions says how a callout service logs in and signs.
type serviceOptions struct {
	credentials []nats.Option
	hasOperator bool
}

// response says how the service's response to a login departs from the usual one, which admits the peer to APP.
type response struct {
	editUser     func(*jwt.UserClaims)
	editEnvelope func(*jwt.AuthorizationResponseClaims)
	userSigner   *key
	signer       *key
	sealer       *key    // encrypts the response if the request was encrypted
	text         *string // replaces the response
	isMissing    bool
}

// calloutService responds as the current login says, and keeps what it is told.
type calloutService struct {
	serviceOptions
	conn *nats.Conn

	// Guarded by mu.
	mu       sync.Mutex
	response response
	told     map[string]string // by the last request; nil if there was none
}

// startService connects a service. It returns nil if the server refuses it.
func (n *node) startService(o serviceOptions, hasTLS bool) *calloutService {
	options := o.credentials
	if hasTLS {
		options = append([]nats.Option{nats.Secure(n.certs.clientConfig("auth"))}, options...)
	}
	conn := n.tryConnect(options...)
	n.note("service", "login", choose(conn != nil, "in", refused))
	if conn == nil {
		return nil
	}
	s := &calloutService{serviceOptions: o, conn: conn}
	_, err := conn.Subscribe(calloutSubject, func(m *nats.Msg) {
		err := s.handle(m)
		if err != nil {
			n.t.Errorf("callout request: %v", err)
		}
	})
	testutil.Check(n.t, err)
	harness.Flush(n.t, conn)
	return s
}

// awaitInterestAt waits until the service's subscription has reached another server.
func (s *calloutService) awaitInterestAt(n *node) {
	n.pathOf(n.connect(s.credentials...), s.conn).awaitInterest()
}

// noteAttempt notes the outcome of a login, whether the service was asked, and what the request told it.
func (s *calloutService) noteAttempt(n *node, l listener, in login) {
	s.expect(in.response)
	outcome := n.attempt(l, in)
	if in.response.isMissing { // the server has not waited for the service
		harness.WaitUntil(n.t, "the service is asked", s.isAsked)
	}
	told := s.expect(response{})
	n.note(l.name, in.name, choose(told != nil, "asked, ", "")+outcome)
	for detail, value := range told {
		n.cells[cell{row: l.name, column: in.name, detail: detail}] = cmp.Or(value, "none")
	}
}

func (s *calloutService) isAsked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.told != nil
}

// expect sets the next response, and returns what the service was told since the last call.
func (s *calloutService) expect(r response) (told map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	told = s.told
	s.response, s.told = r, nil
	return told
}

func (s *calloutService) handle(m *nats.Msg) error {
	data, serverXkey := m.Data, m.Header.Get(xkeyHeader)
	var err error
	if serverXkey != "" {
		data, err = serviceXkey.Open(data, serverXkey)
	}
	if err != nil {
		return err
	}
	request, err := jwt.DecodeAuthorizationRequestClaims(string(data))
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.told = describeRequest(request, serverXkey != "")
	r := s.response
	s.mu.Unlock()
	if r.isMissing {
		return nil
	}
	payload := []byte(s.encode(r, request))
	if r.sealer != nil && serverXkey != "" {
		payload = testutil.Must(r.sealer.Seal(payload, serverXkey))
	}
	m.Respond(payload) // it fails only if the scenario has ended
	return nil
}

func (s *calloutService) encode(r response, request *jwt.AuthorizationRequestClaims) string {
	if r.text != nil {
		return *r.text
	}
	user := jwt.NewUserClaims(request.UserNkey)
	user.Name = grantedName
	userSigner := appAccount
	if !s.hasOperator {
		user.Audience, userSigner = "APP", calloutAccount
	}
	if r.editUser != nil {
		r.editUser(user)
	}
	envelope := jwt.NewAuthorizationResponseClaims(request.UserNkey)
	envelope.Audience = request.Server.ID
	envelope.Jwt = testutil.Must(user.Encode(cmp.Or(r.userSigner, userSigner)))
	if r.editEnvelope != nil {
		r.editEnvelope(envelope)
	}
	return testutil.Must(envelope.Encode(cmp.Or(r.signer, calloutAccount)))
}

// describeRequest returns the parts of a request by which a service may decide.
func describeRequest(r *jwt.AuthorizationRequestClaims, isSealed bool) map[string]string {
	client, options := r.ClientInformation, r.ConnectOptions
	told := map[string]string{
		"client_info.user":        stableName(client.User),
		"client_info.name_tag":    stableName(client.NameTag),
		"client_info.kind":        client.Kind,
		"client_info.type":        client.Type,
		"client_info.nonce":       choose(client.Nonce != "", "set", ""),
		"connect_opts.user":       stableName(options.Username),
		"connect_opts.pass":       stableName(options.Password),
		"connect_opts.auth_token": stableName(options.Token),
		"connect_opts.nkey":       stableName(options.Nkey),
		"connect_opts.jwt":        stableName(options.JWT),
		"connect_opts.sig":        choose(options.SignedNonce != "", "set", ""),
		"xkey":                    strings.TrimSpace(choose(r.Server.XKey != "", "named", "") + choose(isSealed, " sealed", "")),
		"client_tls":              "",
	}
	if r.TLS != nil {
		told["client_tls"] = fmt.Sprintf("%d certs, %d verified_chains", len(r.TLS.Certs), len(r.TLS.VerifiedChains))
	}
	return told
}
