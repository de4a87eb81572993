package gateway_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// withTLSAndUser returns a function that configures a server's gateways with mutual TLS, using a certificate from ca,
// and with a user that both accepted and dialed connections log in as.
func withTLSAndUser(t *testing.T, ca *harness.Authority, user string) func(o *server.Options) {
	certFile, keyFile := ca.Issue(t, "gateway", "")
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	return func(o *server.Options) {
		o.Gateway.TLSConfig = &tls.Config{
			Certificates: []tls.Certificate{cert}, RootCAs: ca.Pool, ClientCAs: ca.Pool, ClientAuth: tls.RequireAndVerifyClientCert,
			MinVersion: tls.VersionTLS12,
		}
		o.Gateway.Username, o.Gateway.Password = user, "pw"
		for _, r := range o.Gateway.Gateways {
			for _, u := range r.URLs {
				u.User = url.UserPassword(user, "pw")
			}
		}
	}
}

// Gateways connect if they have the same certificate authority and the same user. They do not connect if either
// differs. [G-6] [gateway.md 2]
func TestGatewaysAreSecured(t *testing.T) {
	ca := harness.NewAuthority(t)
	a := start(t, "A", "GA", withTLSAndUser(t, ca, "gw"))
	b := start(t, "B", "GB", withTLSAndUser(t, ca, "gw"), a)
	harness.AwaitDelivery(t, harness.ConnectTo(t, a.ClientURL()), harness.ConnectTo(t, b.ClientURL()), "here")
	harness.AwaitDelivery(t, harness.ConnectTo(t, b.ClientURL()), harness.ConnectTo(t, a.ClientURL()), "there")

	stranger := start(t, "S", "GS", withTLSAndUser(t, harness.NewAuthority(t), "gw"), a)
	nameless := start(t, "N", "GN", withTLSAndUser(t, ca, "somebody"), a)
	nc := harness.ConnectTo(t, a.ClientURL())
	for subject, s := range map[string]*server.Server{"stranger": stranger, "nameless": nameless} {
		sub, err := harness.ConnectTo(t, s.ClientURL()).SubscribeSync(subject)
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			if err := nc.Publish(subject, nil); err != nil {
				t.Fatal(err)
			}
			harness.AwaitDelivery(t, nc, harness.ConnectTo(t, b.ClientURL()), "probe")
		}
		if n, _, err := sub.Pending(); n != 0 || err != nil {
			t.Errorf("%s: %d messages, want none; %v", subject, n, err)
		}
	}
}

// /gatewayz shows one cluster if it is asked for one, and accounts if it is
// asked for them. [M-1]
func TestGatewayzOptions(t *testing.T) {
	monitored := func(o *server.Options) { o.HTTPHost, o.HTTPPort = "127.0.0.1", -1 }
	a := start(t, "A", "GA", nil)
	c := start(t, "C", "GC", nil)
	b := start(t, "B", "GB", monitored, a, c)
	harness.AwaitDelivery(t, harness.ConnectTo(t, b.ClientURL()), harness.ConnectTo(t, a.ClientURL()), "x")
	harness.AwaitDelivery(t, harness.ConnectTo(t, b.ClientURL()), harness.ConnectTo(t, c.ClientURL()), "y")
	sub, err := harness.ConnectTo(t, a.ClientURL()).SubscribeSync("kept")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Unsubscribe() }()
	harness.AwaitDelivery(t, harness.ConnectTo(t, b.ClientURL()), harness.ConnectTo(t, a.ClientURL()), "z")
	for query, want := range map[string]struct{ clusters, accounts int }{
		"": {2, 0}, "?gw_name=GA": {1, 0}, "?gw_name=NONE": {0, 0}, "?gw_name=GA&accs=1": {1, 1},
		"?gw_name=GA&acc_name=$G": {1, 1}, "?gw_name=GA&acc_name=NONE": {1, 0},
	} {
		var z struct {
			Outbound map[string]struct {
				Accounts []struct{ Name string } `json:"accounts"`
			} `json:"outbound_gateways"`
		}
		get(t, "http://"+b.MonitorAddr().String()+"/gatewayz"+query, &z)
		found := 0
		for _, acc := range z.Outbound["GA"].Accounts {
			if acc.Name == "$G" {
				found++
			}
		}
		if len(z.Outbound) != want.clusters || found != want.accounts {
			t.Errorf("%q: %+v, want %d clusters and $G %d times", query, z, want.clusters, want.accounts)
		}
	}
}

func get(t *testing.T, url string, into any) {
	t.Helper()
	client := http.Client{Timeout: 10 * time.Second}
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
		t.Fatal(err)
	}
}
