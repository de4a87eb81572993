package security_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A callout's requests have the passwords. The bystander is in the account that the users join, and in that of the
// callout service, where it is denied the requests but hears the responses.
func TestCallouts(t *testing.T) {
	t.Parallel()
	const requests = "$SYS.REQ.USER.AUTH"
	issuer := testutil.Must(nkeys.CreateAccount())
	config := fmt.Sprintf(`
		accounts {
			AUTH { users: [{ user: auth, password: auth }] }
			APP { users: [{ user: app, password: app }] }
		}
		authorization { timeout: 15, auth_callout { issuer: %s, auth_users: [auth, app], account: AUTH } }
	`, testutil.Must(issuer.PublicKey()))
	authorize := func(m *nats.Msg) []byte {
		request := testutil.Must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Error = request.Server.ID, "wrong password"
		if request.ConnectOptions.Password == secret(0) {
			user := jwt.NewUserClaims(request.UserNkey)
			user.Audience = "APP"
			response.Jwt, response.Error = testutil.Must(user.Encode(issuer)), ""
		}
		return []byte(testutil.Must(response.Encode(issuer)))
	}
	for _, account := range []string{"", "APP", "AUTH"} {
		t.Run(cmp.Or(account, "alone"), func(t *testing.T) {
			t.Parallel()
			s := &system{servers: harness.Cluster{}.Start(t, harness.Start, 2, func(int) string { return config })}
			service, _ := s.connect(t, 0, "auth")
			other, _ := s.connect(t, 1, "auth")
			harness.Respond(t, service, requests, authorize)
			harness.AwaitDelivery(t, other, service, "ready")
			if user := strings.ToLower(account); user != "" {
				s.audience = harness.Bystander{Denied: []string{requests}, Account: account, User: user, Password: user}.Join(t, s.servers...)
			}
			for i := range 10 {
				nc, err := harness.Dial(s.server(i/2), nats.UserInfo("visitor", secret(i%2)))
				expectEqual(t, "admitted", err == nil, i%2 == 0)
				nc.Close()
			}
		})
	}
}
