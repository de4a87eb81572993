package security_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// service responds to authorization requests: judge returns the user, or the reason for refusing. Responses are
// encrypted if curve is set.
type service struct {
	issuer key
	curve  *key
	judge  func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string)
	// signer signs users; the issuer if it is not set.
	signer   *key
	requests chan *jwt.AuthorizationRequestClaims
}

func (s *service) run(t testing.TB, nc *nats.Conn) {
	t.Helper()
	s.requests = make(chan *jwt.AuthorizationRequestClaims, 64)
	_, err := nc.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		response, err := s.buildResponse(m)
		if err != nil {
			t.Errorf("authorization request: %v", err)
			return
		}
		if err := m.Respond(response); err != nil {
			t.Errorf("authorization response: %v", err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, nc)
}

func (s *service) buildResponse(m *nats.Msg) ([]byte, error) {
	data, from := m.Data, m.Header.Get("Nats-Server-Xkey")
	if s.curve != nil {
		var err error
		data, err = s.curve.Open(data, from)
		if err != nil {
			return nil, err
		}
	}
	req, err := jwt.DecodeAuthorizationRequestClaims(string(data))
	if err != nil {
		return nil, err
	}
	s.requests <- req
	resp := jwt.NewAuthorizationResponseClaims(req.UserNkey)
	resp.Audience = req.Server.ID
	u, problem := s.judge(req)
	resp.Error = problem
	if u != nil {
		signer := s.issuer
		if s.signer != nil {
			signer = *s.signer
		}
		resp.Jwt, err = u.Encode(signer)
		if err != nil {
			return nil, err
		}
	}
	token, err := resp.Encode(s.issuer)
	if err != nil || s.curve == nil {
		return []byte(token), err
	}
	return s.curve.Seal([]byte(token), from)
}

// byPassword places each user in the account that its password names.
func byPassword(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
	if r.ConnectOptions.Password == "bad" {
		return nil, "bad password"
	}
	u := jwt.NewUserClaims(r.UserNkey)
	u.Name = "known as " + r.ConnectOptions.Username
	u.Audience = r.ConnectOptions.Password
	u.Pub.Deny.Add("no")
	return u, ""
}

// A service authorizes everybody but its own users. [A-24] [ADR-26]
func TestStaticCallout(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprintf("sealed=%v", sealed), func(t *testing.T) {
			s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
			xkey := ""
			if sealed {
				curve := newKey(t, nkeys.CreateCurveKeys)
				s.curve, xkey = &curve, "xkey: "+curve.public
			}
			srv := harness.StartEmbedded(t, fmt.Sprintf(`
				accounts {
				  AUTH { users: [ { user: auth, password: auth } ] }
				  APP {}
				  OTHER {}
				}
				authorization {
				  timeout: 1
				  auth_callout { issuer: %s, auth_users: [ auth ], account: AUTH, allowed_accounts: [ APP ], %s }
				}`, s.issuer.public, xkey))
			expectRefused(t, srv, nats.UserInfo("u", "APP")) // nobody responds yet
			options, errs := reportFirstError()
			nc := harness.Connect(t, srv, append(options, nats.UserInfo("auth", "auth"))...)
			s.run(t, nc)
			harness.Publish(t, nc, "$SYS.REQ.USER.AUTH", "forged")
			expectError(t, errs, "permissions violation")

			options, errs = reportFirstError()
			app := harness.Connect(t, srv, append(options, nats.UserInfo("u", "APP"), nats.Name("the name"))...)
			req := harness.Receive(t, "a request", s.requests)
			if req.Audience != "nats-authorization-request" || req.Subject != s.issuer.public || req.ConnectOptions.Username != "u" ||
				req.ClientInformation.Name != "the name" || req.ClientInformation.Nonce != "" ||
				(req.Server.XKey != "") != sealed || req.Server.ID != req.Issuer {
				t.Errorf("request %+v", req)
			}
			harness.Publish(t, app, "no", "x")
			expectError(t, errs, "permissions violation")
			var info struct {
				Data struct{ User, Account string }
			}
			harness.RequestJSON(t, app, "$SYS.REQ.USER.INFO", "", &info)
			if info.Data.User != "known as u" || info.Data.Account != "APP" {
				t.Errorf("info %+v", info)
			}
			events := harness.Subscribe(t, nc, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
			for _, account := range []string{"bad", "NONE", ""} {
				expectRefused(t, srv, nats.UserInfo("u", account))
			}
			var event struct {
				Reason string
				Client struct{ User string }
			}
			if err := json.Unmarshal(harness.Next(t, events).Data, &event); err != nil ||
				!strings.HasSuffix(event.Reason, "bad password") || event.Client.User != "u" {
				t.Errorf("the service's account hears %+v, %v", event, err)
			}
			expectRefused(t, srv, nats.UserInfo("auth", "wrong"))
			harness.Connect(t, srv, nats.UserInfo("u", "OTHER")) // allowed_accounts does not limit where users are placed
		})
	}
}

// A response that does not match its request is rejected.
func TestCalloutTrustsOnlyItsService(t *testing.T) {
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
	config := fmt.Sprintf(`
		accounts { AUTH { users: [ { user: auth, password: auth } ] }, APP {} }
		authorization { auth_callout { issuer: %s, auth_users: [ auth ], account: AUTH } }`, s.issuer.public)
	srv := harness.StartEmbedded(t, config)
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	nc := harness.Connect(t, srv, nats.UserInfo("u", "APP"))

	genuine := s.judge
	s.judge = func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		u, _ := genuine(r)
		u.Subject = newKey(t, nkeys.CreateUser).public
		return u, ""
	}
	expectRefused(t, srv, nats.UserInfo("u", "APP"))
	s.judge = func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		u, _ := genuine(r)
		u.Expires = 1
		return u, ""
	}
	expectRefused(t, srv, nats.UserInfo("u", "APP"))
	s.judge = genuine
	stranger := newKey(t, nkeys.CreateAccount)
	s.signer = &stranger
	expectRefused(t, srv, nats.UserInfo("u", "APP"))
	s.issuer, s.signer = stranger, nil
	expectRefused(t, srv, nats.UserInfo("u", "APP"))

	srv.Reload(t, strings.Replace(config, "APP {}", "APP {}, MORE {}", 1))
	harness.Flush(t, nc) // the reload does not disconnect the client
}

// Leafnodes are authorized by the service too, and are closed when their claims expire.
func TestCalloutAuthorizesLeafnodes(t *testing.T) {
	t.Parallel()
	s := &service{issuer: newKey(t, nkeys.CreateAccount)}
	s.judge = func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		u, problem := byPassword(r)
		if u != nil {
			u.Expires = soon()
			u.AllowedConnectionTypes.Add(jwt.ConnectionTypeLeafnode)
		}
		return u, problem
	}
	srv := harness.StartEmbedded(t, fmt.Sprintf(`
		accounts { AUTH { users: [ { user: auth, password: auth } ] }, APP {} }
		authorization { auth_callout { issuer: %s, auth_users: [ auth ], account: AUTH } }
		leafnodes { listen: "127.0.0.1:-1" }`, s.issuer.public))
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	expectRefused(t, srv, nats.UserInfo("u", "APP")) // it is no leafnode
	good, bad := harness.OpenLeaf(t, srv), harness.OpenLeaf(t, srv)
	bad.Send(t, `CONNECT {"user":"u","pass":"bad","name":"x"}|`)
	expectLeafnodeClose(t, bad, "Authorization Violation")
	good.Send(t, `CONNECT {"user":"u","pass":"APP","name":"x"}|`)
	good.ExpectAlive(t)
	for len(s.requests) > 1 {
		<-s.requests
	}
	if r := harness.Receive(t, "a request", s.requests); r.ClientInformation.Kind != "Leafnode" || r.ClientInformation.Type != "" {
		t.Errorf("the service is asked about %+v", r.ClientInformation)
	}
	expectLeafnodeClose(t, good, "User Authentication Expired")
}

// A callout may come with a reload: the server makes a key to sign with, and
// its requests name that one. [A-24] [C-18]
func TestCalloutComesWithReload(t *testing.T) {
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
	const accounts = "accounts { AUTH { users: [ { user: auth, password: auth } ] }, APP {} }\n"
	srv := harness.StartEmbedded(t, accounts)
	expectRefused(t, srv, nats.UserInfo("u", "APP"))
	srv.Reload(t, accounts+fmt.Sprintf("authorization { auth_callout { issuer: %s, auth_users: [ auth ], account: AUTH } }", s.issuer.public))
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	harness.Flush(t, harness.Connect(t, srv, nats.UserInfo("u", "APP")))
}

// An account in operator mode has its users authorized by a service, which may place them in the accounts that it
// names.
func TestOperatorCallout(t *testing.T) {
	r := newRealm(t)
	auth, curve := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateCurveKeys)
	asService, serviceUser := user(t, auth, nil)
	authToken := r.account(t, auth, "AUTH", func(c *jwt.AccountClaims) {
		c.EnableExternalAuthorization(serviceUser.public)
		c.Authorization.AllowedAccounts.Add(r.app.public)
		c.Authorization.XKey = curve.public
	})
	other := newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", auth.public, authToken, r.app.public, r.account(t, r.app, "APP", nil),
		other.public, r.account(t, other, "OTHER", nil)))
	options, errs := reportFirstError()
	nc := harness.Connect(t, srv, append(options, asService)...)
	s := &service{issuer: auth, curve: &curve, signer: &r.app, judge: func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		u := jwt.NewUserClaims(r.UserNkey)
		u.Name = "placed"
		return u, ""
	}}
	s.run(t, nc)
	harness.Publish(t, nc, "$SYS.REQ.USER.AUTH", "forged")
	expectError(t, errs, "permissions violation")

	sentinel, _ := user(t, auth, func(c *jwt.UserClaims) {
		c.BearerToken, c.Name = true, "sentinel"
		c.Tags.Add("door:front")
	})
	placed := harness.Connect(t, srv, sentinel)
	if r := harness.Receive(t, "a request", s.requests).ClientInformation; r.NameTag != "sentinel" || !r.Tags.Contains("door:front") {
		t.Errorf("the service is asked about %+v", r)
	}
	var info struct {
		Data struct {
			Account string `json:"account"`
			Name    string `json:"user_name"`
		}
	}
	harness.RequestJSON(t, placed, "$SYS.REQ.USER.INFO", "", &info)
	if info.Data.Account != r.app.public || info.Data.Name != "placed" {
		t.Errorf("info %+v", info)
	}
	events := harness.Subscribe(t, nc, calloutErrorSubject)
	s.signer = &other
	expectRefused(t, srv, sentinel)
	if reason := nextReason(t, events); !strings.Contains(reason, "may not place users in account "+other.public) {
		t.Errorf("the reason is %q", reason)
	}
}
