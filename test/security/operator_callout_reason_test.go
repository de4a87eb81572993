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

const calloutErrorSubject = "$SYS.ACCOUNT.CLIENT.AUTH.ERR"

// startWithCallout starts a server and its authorization service, and subscribes to the events of refused clients.
func startWithCallout(t *testing.T, start harness.Starter, s *service) (harness.Server, *nats.Subscription) {
	s.issuer = newKey(t, nkeys.CreateAccount)
	srv := start(t, fmt.Sprintf(`
		accounts { AUTH { users: [ { user: auth, password: auth } ] }, APP {} }
		authorization { auth_callout { issuer: %s, auth_users: [ auth ], account: AUTH } }`, s.issuer.public))
	nc := harness.Connect(t, srv, nats.UserInfo("auth", "auth"))
	s.run(t, nc)
	return srv, harness.Subscribe(t, nc, calloutErrorSubject)
}

func nextReason(t *testing.T, events *nats.Subscription) string {
	t.Helper()
	var event struct{ Reason string }
	if err := json.Unmarshal(harness.Next(t, events).Data, &event); err != nil {
		t.Fatal(err)
	}
	return event.Reason
}

// The operator learns why a client was refused, by the service or because of the service's response. An admitted user
// has the name that the service gave it. nats-server does the same. [A-24] [M-13] [M-20]
func TestCalloutReasonAndUserName(t *testing.T) {
	for name, start := range map[string]harness.Starter{
		"midge": harness.StartEmbedded,
		"nats-server": func(t testing.TB, config string) harness.Server {
			return harness.StartNATSServer(t, harness.CurrentNATS, config)
		},
	} {
		t.Run(name, func(t *testing.T) {
			srv, events := startWithCallout(t, start, &service{judge: byPassword})
			expectRefused(t, srv, nats.UserInfo("u", "bad"))
			if reason := nextReason(t, events); reason != "Auth callout service returned an error: bad password" {
				t.Errorf("the reason of the service is %q", reason)
			}
			expectRefused(t, srv, nats.UserInfo("u", "NONE"))
			if reason := nextReason(t, events); !strings.Contains(reason, `"NONE"`) {
				t.Errorf("the reason for an unknown account is %q", reason)
			}
			harness.AwaitLog(t, srv, "bad password", "NONE")

			var info struct {
				Data struct {
					Name string `json:"user_name"`
				}
			}
			harness.RequestJSON(t, harness.Connect(t, srv, nats.UserInfo("u", "APP")), "$SYS.REQ.USER.INFO", "", &info)
			if info.Data.Name != "known as u" {
				t.Errorf("user_name is %q", info.Data.Name)
			}
		})
	}
}

// A service may quote the client in its reason. That neither forges a line of the log, nor fills it, nor reveals the
// client's password. [M-20] [C-23]
func TestCalloutReasonIsOnlyText(t *testing.T) {
	const password = "correct horse"
	srv, events := startWithCallout(t, harness.StartEmbedded, &service{judge: func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		return nil, r.ConnectOptions.Password + " is wrong\n[FTL] forged " + strings.Repeat("x", 100_000)
	}})
	expectRefused(t, srv, nats.UserInfo("u", password))
	reason := nextReason(t, events)
	harness.AwaitLog(t, srv, "is wrong")
	if !strings.Contains(reason, "is wrong") || len(reason) > 2000 || strings.Contains(reason, password) {
		t.Errorf("the reason is %.3000q", reason)
	}
	if log := srv.Log(); strings.Contains(log, "\n[FTL]") || len(log) > 10_000 || strings.Contains(log, password) {
		t.Errorf("the log is %.12000s", log)
	}
}
