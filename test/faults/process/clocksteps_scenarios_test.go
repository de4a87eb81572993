package process_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	midge "github.com/midge-nats/midge/server"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// scenarios run in a bubble, once with a large step forward and once with a large step back.
var scenarios = map[string]func(t *testing.T, step time.Duration){
	"log":            stepIsLoggedOnce,
	"ping":           silentClientIsClosed,
	"uptime":         uptimeAndIdleTimeGoOn,
	"drops":          dropsAreRecorded,
	"keep alive":     keepAliveGoesOn,
	"will delay":     willDelayGoesOn,
	"session expiry": sessionExpiryGoesOn,
	"user expiry":    func(t *testing.T, step time.Duration) { expiryFollowsWallClock(t, step, false) },
	"account expiry": func(t *testing.T, step time.Duration) { expiryFollowsWallClock(t, step, true) },
	"activation":     importBeginsWithValidToken,
}

// [K-2]
func stepIsLoggedOnce(t *testing.T, step time.Duration) {
	s, log := harness.StartWithOptions(t, &midge.Options{DontListen: true}), new(testutil.Log)
	s.SetLogger(log, false, false)
	time.Sleep(time.Minute)
	setWallOffset(step)
	time.Sleep(time.Minute)
	want := "stepped forward by 1000h0m0s"
	if step < 0 {
		want = "stepped back by 1000h0m0s"
	}
	if len(log.Lines()) != 1 || !log.Has(want) {
		t.Errorf("want one line with %q, got:\n%s", want, log)
	}
}

func dialInProcess(t *testing.T, s *midge.Server) net.Conn {
	nc, err := s.InProcessConn()
	must(t, err)
	t.Cleanup(func() { nc.Close() })
	return nc
}

func connect(t *testing.T, s *midge.Server, options ...nats.Option) *nats.Conn {
	nc, err := nats.Connect("",
		append(options, nats.InProcessServer(s), nats.NoReconnect(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))...)
	must(t, err)
	t.Cleanup(nc.Close)
	return nc
}

// [K-1]
func silentClientIsClosed(t *testing.T, step time.Duration) {
	nc := dialInProcess(t, harness.StartWithOptions(t, &midge.Options{DontListen: true, PingInterval: 10 * time.Second, MaxPingsOut: 2}))
	_, err := io.WriteString(nc, "CONNECT {}\r\n")
	must(t, err)
	time.Sleep(5 * time.Second)
	_, err = io.WriteString(nc, "PONG\r\n")
	must(t, err)
	time.Sleep(time.Second)
	setWallOffset(step)
	start := time.Now()
	must(t, nc.SetReadDeadline(start.Add(time.Minute)))
	// The first of the three intervals begins with the check after the next, which finds the client quiet.
	if _, err := io.ReadAll(nc); err != nil || time.Since(start) < 30*time.Second {
		t.Errorf("closed after %v: %v", time.Since(start), err)
	}
}

// [K-1]
func uptimeAndIdleTimeGoOn(t *testing.T, step time.Duration) {
	s := harness.StartWithOptions(t, &midge.Options{DontListen: true})
	connect(t, s)
	time.Sleep(time.Minute)
	setWallOffset(step)
	varz, err := s.Varz(nil)
	must(t, err)
	connz, err := s.Connz(nil)
	must(t, err)
	if c := connz.Conns[0]; varz.Uptime != "1m0s" || c.Uptime != "1m0s" || c.Idle != "1m0s" || connz.Now.Sub(c.LastActivity) != time.Minute {
		t.Errorf("server up for %s; at %v, the client is %+v", varz.Uptime, connz.Now, c)
	}
}

// [K-4]
func dropsAreRecorded(t *testing.T, step time.Duration) {
	s := harness.StartWithOptions(t, &midge.Options{DontListen: true, UI: true})
	nc := connect(t, s)
	for _, subject := range []string{"a", "b", "c", "d", "e", "f"} {
		must(t, nc.Publish(subject, nil))
	}
	must(t, nc.Flush())
	setWallOffset(step)
	must(t, nc.Publish("after", nil))
	must(t, nc.Flush())
	page := httptest.NewRecorder()
	s.HandleDropz(page, httptest.NewRequest(http.MethodGet, "http://localhost/dropz", nil))
	if !strings.Contains(page.Body.String(), `"after"`) {
		t.Errorf("the latest drop is missing: %s", page.Body)
	}
}

func startMQTT(t *testing.T) func(harness.MQTTOptions) *harness.Device {
	host := simnet.New().Host("10.0.0.1")
	s, err := midge.NewSimulatedServer(&midge.Options{
		DontListen: true, JetStream: true, StoreDir: t.TempDir(), Network: host, MQTT: midge.MQTTOpts{Host: "10.0.0.1", Port: 1883},
	}, new(sandbox.Machine))
	must(t, err)
	s.Start()
	t.Cleanup(s.Shutdown)
	must(t, s.StartError())
	return func(o harness.MQTTOptions) *harness.Device {
		nc, err := host.Dial("10.0.0.1:1883", time.Second)
		must(t, err)
		d := harness.NewDevice(t, nc, o)
		d.Timeout = time.Hour
		return d
	}
}

func expectWillAfter(t *testing.T, watcher *harness.Device, want time.Duration) {
	start := time.Now()
	watcher.ExpectMessages("will x q0")
	if got := time.Since(start); got != want {
		t.Errorf("the will came after %v, want %v", got, want)
	}
}

// [K-1]
func keepAliveGoesOn(t *testing.T, step time.Duration) {
	connect := startMQTT(t)
	watcher := connect(harness.MQTTOptions{}).Subscribe("will", 0)
	d := connect(harness.MQTTOptions{KeepAlive: 10, Will: &harness.MQTTPacket{Topic: "will", Payload: "x"}})
	time.Sleep(10 * time.Second)
	d.Ping()
	setWallOffset(step)
	expectWillAfter(t, watcher, 15*time.Second)
}

func expiringSession(id string) harness.MQTTOptions {
	return harness.MQTTOptions{ID: id, Version: 5, Resume: true, Properties: harness.SessionExpiry.EncodeInt(60)}
}

// [K-1]
func willDelayGoesOn(t *testing.T, step time.Duration) {
	connect, o := startMQTT(t), expiringSession("d")
	watcher := connect(harness.MQTTOptions{}).Subscribe("will", 0)
	o.Will = &harness.MQTTPacket{Topic: "will", Payload: "x", Properties: harness.WillDelay.EncodeInt(30)}
	connect(o).CloseAbruptly()
	time.Sleep(time.Second)
	setWallOffset(step)
	expectWillAfter(t, watcher, 29*time.Second)
}

// [K-1]
func sessionExpiryGoesOn(t *testing.T, step time.Duration) {
	connect := startMQTT(t)
	connect(expiringSession("in time")).Disconnect()
	connect(expiringSession("late")).Disconnect()
	time.Sleep(time.Millisecond)
	setWallOffset(step)
	time.Sleep(59 * time.Second)
	if !connect(expiringSession("in time")).Connack.Present {
		t.Error("the session has expired early")
	}
	time.Sleep(2 * time.Second)
	if connect(expiringSession("late")).Connack.Present {
		t.Error("the session has not expired")
	}
}

// signer is a key pair with its public key.
type signer struct {
	nkeys.KeyPair
	id string
}

func newSigner(t *testing.T, prefix nkeys.PrefixByte) signer {
	pair, err := nkeys.CreatePair(prefix)
	must(t, err)
	id, err := pair.PublicKey()
	must(t, err)
	return signer{pair, id}
}

func (s signer) sign(t *testing.T, c jwt.Claims) string {
	token, err := c.Encode(s.KeyPair)
	must(t, err)
	return token
}

func startWithAccounts(t *testing.T, accounts ...*jwt.AccountClaims) *midge.Server {
	operator, resolver := newSigner(t, nkeys.PrefixByteOperator), new(midge.MemAccResolver)
	for _, c := range accounts {
		must(t, resolver.Store(c.Subject, operator.sign(t, c)))
	}
	return harness.StartWithOptions(t, &midge.Options{DontListen: true, TrustedKeys: []string{operator.id}, AccountResolver: resolver})
}

// connectUser connects a user of the account, whose JWT expires at the given Unix time unless that is 0.
func connectUser(t *testing.T, s *midge.Server, account signer, expires int64) *nats.Conn {
	user := newSigner(t, nkeys.PrefixByteUser)
	claims := jwt.NewUserClaims(user.id)
	claims.Expires = expires
	return connect(t, s, nats.UserJWT(func() (string, error) { return account.sign(t, claims), nil }, user.Sign))
}

// [K-3]
func expiryFollowsWallClock(t *testing.T, step time.Duration, isOfAccount bool) {
	account, expires := newSigner(t, nkeys.PrefixByteAccount), time.Now().Add(time.Minute).Unix()
	claims := jwt.NewAccountClaims(account.id)
	if isOfAccount {
		claims.Expires, expires = expires, 0
	}
	nc := connectUser(t, startWithAccounts(t, claims), account, expires)
	if step < 0 {
		setWallOffset(step)
		time.Sleep(2 * time.Minute)
		if nc.IsClosed() {
			t.Fatal("closed before its time")
		}
	}
	setWallOffset(step.Abs())
	time.Sleep(2 * time.Second)
	if !nc.IsClosed() {
		t.Error("open after its time")
	}
}

// The server starts with a clock by which the token is not yet valid, or no longer. [K-3]
func importBeginsWithValidToken(t *testing.T, step time.Duration) {
	exporter, importer := newSigner(t, nkeys.PrefixByteAccount), newSigner(t, nkeys.PrefixByteAccount)
	token := jwt.NewActivationClaims(importer.id)
	token.ImportSubject, token.ImportType = "news", jwt.Stream
	token.NotBefore, token.Expires = time.Now().Add(step-time.Hour).Unix(), time.Now().Add(step+time.Hour).Unix()
	exports, imports := jwt.NewAccountClaims(exporter.id), jwt.NewAccountClaims(importer.id)
	exports.Exports.Add(&jwt.Export{Subject: "news", Type: jwt.Stream, TokenReq: true})
	imports.Imports.Add(&jwt.Import{Account: exporter.id, Subject: "news", Type: jwt.Stream, Token: exporter.sign(t, token)})
	s := startWithAccounts(t, exports, imports)
	from, to := connectUser(t, s, exporter, 0), connectUser(t, s, importer, 0)
	sub := harness.Subscribe(t, to, "news")
	harness.Publish(t, from, "news", "refused")
	must(t, from.Flush())
	setWallOffset(step)
	time.Sleep(2 * time.Second)
	harness.Publish(t, from, "news", "imported")
	harness.Expect(t, sub, "news", "imported")
}
