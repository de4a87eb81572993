package security_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Users who are in no configuration ask the live page with the text of their credentials file, and
// are held to what their token permits.
func TestLivePageTakesCredentials(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartBinary(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil))+"ui: true\n")
	warehouse, _ := user(t, r.app, nil)
	harness.Subscribe(t, harness.Connect(t, srv, warehouse), "orders.>")
	_, shop := user(t, r.app, nil)
	claims := jwt.NewUserClaims(shop.public)
	claims.Pub.Deny.Add("orders.secret")
	seed, err := shop.Seed()
	if err != nil {
		t.Fatal(err)
	}
	file, err := jwt.FormatUserConfig(encode(t, claims, r.app), seed)
	if err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]string{
		"orders.new":    "Would be delivered to 1 client.",
		"orders.secret": "Not delivered (permission): user " + shop.public + " may not publish to",
	} {
		pasted := strings.ReplaceAll(string(file), "\n", " \r\n") // as copied from a terminal
		response, err := http.PostForm(srv.MonitorURL()+"/ui/where", url.Values{"subject": {subject}, "credentials": {pasted}})
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(response.Body)
		response.Body.Close()
		if _, verdict, _ := strings.Cut(string(page), `<div class="verdict`); err != nil || !strings.Contains(verdict, want) {
			t.Errorf("%s: the page does not say %q, but\n%.600s", subject, want, verdict)
		}
	}
}
