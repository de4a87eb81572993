package security_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const mqttListener = "\nmqtt { listen: \"127.0.0.1:-1\", js_api_timeout: \"15s\", authorization { timeout: 15 } }\n"

// bearerDevice returns the CONNECT of a persistent session whose password is a new bearer token of the account.
func bearerDevice(t *testing.T, acc key, with func(c *jwt.UserClaims)) harness.MQTTOptions {
	t.Helper()
	c := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
	c.BearerToken = true
	if with != nil {
		with(c)
	}
	return harness.MQTTOptions{
		ID: "device", Version: 5, Resume: true, Properties: harness.SessionExpiry.EncodeInt(600), User: "ignored", Password: encode(t, c, acc),
	}
}

func expectMQTTRefused(t *testing.T, srv harness.Server, o harness.MQTTOptions, code byte) {
	t.Helper()
	c, err := harness.DialMQTT(harness.MQTTAddr(t, srv), o)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	if c.Connack.Code != code {
		t.Errorf("CONNACK %#x, want %#x", c.Connack.Code, code)
	}
}

// [Q-8] [Q-9] [Q-24]
func TestMQTTWithBearerToken(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	limits := func(c *jwt.AccountClaims) {
		c.Limits.Subs, c.Limits.Conn = 1, 2
		c.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": {DiskStorage: 1 << 20, Streams: -1, Consumer: -1}}
	}
	resolver := fmt.Sprintf("{ type: full, dir: %q }\njetstream { store_dir: %q }", t.TempDir(), t.TempDir())
	config := r.config(t, resolver, r.app.public, r.account(t, r.app, "APP", limits)) + mqttListener
	srv := harness.StartEmbedded(t, config)
	asSystem, _ := user(t, r.system, nil)
	asApp, _ := user(t, r.app, nil)
	sys := harness.Connect(t, srv, asSystem)
	events := harness.Subscribe(t, sys, "$SYS.ACCOUNT."+r.app.public+".CONNECT")
	expectMQTTRefused(t, srv, bearerDevice(t, r.app, func(c *jwt.UserClaims) { c.BearerToken = false }), 0x87)
	expectMQTTRefused(t, srv, bearerDevice(t, r.app, func(c *jwt.UserClaims) { c.AllowedConnectionTypes.Add("STANDARD") }), 0x87)
	o := bearerDevice(t, r.app, func(c *jwt.UserClaims) {
		c.AllowedConnectionTypes.Add("MQTT")
		c.Pub.Allow.Add("a")
	})
	d := harness.ConnectDevice(t, srv, o).Subscribe("a", 2)
	srv.Reload(t, config)
	d.Publish("a", "x", 2)
	d.ExpectMessages("a x q2")
	harness.Request(t, harness.Connect(t, srv, asApp), "$MQTT.pub.a", "y")
	d.ExpectMessages("a y q1")
	if code := d.TrySubscribe("b", 0); code != 0x97 {
		t.Errorf("SUBACK %#x beyond the account's limit", code)
	}
	expectMQTTRefused(t, srv, bearerDevice(t, r.app, nil), 0x97)
	_, connz := harness.Get(t, srv, "/connz?auth=1&state=all")
	if shown := string(connz) + string(harness.Next(t, events).Data) + srv.Log(); strings.Contains(shown, o.Password) {
		t.Errorf("the bearer token is shown in %s", shown)
	}
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		limits(c)
		c.Revoke(jwt.All)
	}))
	if code := d.AwaitClose(); code != 0x87 {
		t.Errorf("DISCONNECT %#x after the revocation", code)
	}
}

//
func TestMQTTWithStaticCallout(t *testing.T) {
	t.Parallel()
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
	config := fmt.Sprintf(`accounts { AUTH { users: [{user: auth, password: auth}] }, APP {} }
		authorization { timeout: 15, auth_callout { issuer: %s, auth_users: [auth], account: AUTH } }`, s.issuer.public) + mqttListener
	srv := harness.StartEmbedded(t, config)
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	d := harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "device", Version: 5, User: "u", Password: "APP"})
	req := harness.Receive(t, "a request", s.requests)
	if c, o := req.ClientInformation, req.ConnectOptions; c.Type != "mqtt" || c.MQTT != "device" || o.Username != "u" ||
		o.Password != "APP" || o.Token != "APP" || o.JWT != "" {
		t.Errorf("request %+v", req)
	}
	srv.Reload(t, config)
	if ack := d.TryPublish(harness.MQTTPacket{Topic: "no", QoS: 1}); ack.Code != 0x87 {
		t.Errorf("PUBACK %#x for a denied topic", ack.Code)
	}
	expectMQTTRefused(t, srv, harness.MQTTOptions{User: "u", Password: "bad"}, 5)
}

//
func TestMQTTWithOperatorCallout(t *testing.T) {
	t.Parallel()
	r, auth := newRealm(t), newKey(t, nkeys.CreateAccount)
	asService, serviceUser := user(t, auth, nil)
	authToken := r.account(t, auth, "AUTH", func(c *jwt.AccountClaims) {
		c.EnableExternalAuthorization(serviceUser.public)
		c.Authorization.AllowedAccounts.Add(r.app.public)
	})
	sentinel := bearerDevice(t, auth, nil).Password
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", auth.public, authToken, r.app.public, r.account(t, r.app, "APP", nil))+
		"authorization { timeout: 15 }\ndefault_sentinel: "+sentinel+mqttListener)
	s := &service{issuer: auth, signer: &r.app, judge: func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		return jwt.NewUserClaims(r.UserNkey), ""
	}}
	s.run(t, harness.Connect(t, srv, asService))
	asApp, _ := user(t, r.app, nil)
	sub := harness.Subscribe(t, harness.Connect(t, srv, asApp), "a")
	for _, password := range []string{sentinel, "for the service"} {
		harness.ConnectDevice(t, srv, harness.MQTTOptions{User: "u", Password: password}).Publish("a", "x", 1)
		harness.Expect(t, sub, "a", "x")
		if o := harness.Receive(t, "a request", s.requests).ConnectOptions; o.Password != password || o.Token != password || o.JWT != sentinel {
			t.Errorf("the service got %+v", o)
		}
	}
}
