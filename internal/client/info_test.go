package client_test

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

func pipe() (server, client net.Conn) { return net.Pipe() }

// readInfoKeys returns the keys of the next INFO.
func (w *rawClient) readInfoKeys() map[string]any {
	w.t.Helper()
	text, ok := strings.CutPrefix(w.line(), "INFO ")
	if !ok || !strings.HasSuffix(text, "} \r\n") {
		w.t.Fatalf("no INFO, or not one blank at its end: %q", text)
	}
	m := make(map[string]any)
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		w.t.Fatal(err)
	}
	return m
}

// The first INFO has all mandatory keys, including the client's own id and address. [P-4]
func TestFirstInfo(t *testing.T) {
	b := newTestServer(t, defaults())
	m := b.wrapConn(b.connect()).readInfoKeys()
	for _, k := range []string{"server_id", "server_name", "version", "proto", "go", "host", "port", "headers", "max_payload", "client_id", "client_ip"} {
		if _, there := m[k]; !there {
			t.Errorf("%s is missing", k)
		}
	}
	for _, k := range []string{"auth_required", "tls_required", "tls_verify", "tls_available", "nonce", "ldm", "connect_info", "remote_account", "acc_is_sys"} {
		if v, there := m[k]; there {
			t.Errorf("%s is %v", k, v)
		}
	}
	if m["proto"] != 1.0 || m["headers"] != true || m["max_payload"] != float64(1<<20) || m["client_ip"] != "127.0.0.1" {
		t.Errorf("INFO %v", m)
	}
}

// A nonce has 15 characters and is different for each client. [P-22]
func TestNonce(t *testing.T) {
	s := defaults()
	s.SendNonce = true
	b := newTestServer(t, s)
	seen := make(map[string]bool)
	for range 10 {
		nonce := b.dial("").info.Nonce
		if raw, err := base64.RawURLEncoding.DecodeString(nonce); len(nonce) != 15 || err != nil || len(raw) != 11 || seen[nonce] {
			t.Errorf("nonce %q: %v", nonce, err)
		}
		seen[nonce] = true
	}
}

// INFO tells a user of the system account that it is in that account. Such a user may publish to $NRG subjects, which
// are otherwise reserved for servers. [P-6] [P-20]
func TestSystemUser(t *testing.T) {
	b := newTestServer(t, defaults())
	b.system = b.broker.Account("$SYS")
	b.system.MarkSystem()
	b.grant = func(*protocol.Connect) (*core.Grant, error) { return &core.Grant{Account: b.system}, nil }
	w := b.dial(crlf(`CONNECT {"verbose":false,"protocol":1}|PING|`))
	w.expectLines("PONG")
	if info := w.readInfo(); !info.IsSystem || info.RemoteAccount != "$SYS" || info.ClientID != w.info.ClientID {
		t.Errorf("INFO %+v", info)
	}
	w.sendAndExpect("SUB $NRG.a 1|PUB $NRG.a 1|x|", "MSG $NRG.a 1 1|x|")
}

// Asynchronous INFOs, including the one that announces lame duck mode, go only to clients with protocol version 1.
// [P-26] [P-27]
func TestLaterInfo(t *testing.T) {
	b := newTestServer(t, defaults())
	one := b.dial(crlf(`CONNECT {"verbose":false,"protocol":1,"name":"one"}|PING|`))
	one.expectLines("PONG")
	one.readInfo()
	zero := b.dial(crlf(plainConnect + "PING|"))
	zero.expectLines("PONG")
	silent := b.dial("")
	b.clients.SendInfo()
	if m := one.readInfoKeys(); m["connect_info"] != nil || m["remote_account"] != nil || m["client_id"] != float64(one.info.ClientID) {
		t.Errorf("INFO %v", m)
	}
	zero.expectNothingMore()
	silent.expectNothingMore()
	cc := b.broker.Conn(one.info.ClientID)
	if !b.clients.SendLameDuck(one.info.ClientID) || b.clients.SendLameDuck(999) {
		t.Error("the client is not found, or another one")
	}
	if m := one.readInfoKeys(); m["ldm"] != true {
		t.Errorf("INFO %v", m)
	}
	one.expectNothingMore()
	if cc.ConnectOptions().Name != "one" || cc.Name() != "one" || cc.TLSFirst() || cc.Nonce() != "" {
		t.Errorf("the client is %q", cc.Name())
	}
}

// New payload limits, subscription limits and ping settings apply at once to connected clients. [C-18]
func TestApplySettingsToOpenConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPipeServer(t, defaults())
		w := b.dial(crlf(plainConnect + "PUB a 5|12345|SUB a 1|SUB b 2|PING|"))
		w.expectLines("PONG")
		next := defaults()
		next.MaxPayload = 4
		next.MaxSubs = 2
		next.PingInterval = time.Second
		b.clients.Apply(next)
		if b.clients.Settings() != next {
			t.Error("other settings")
		}
		began := time.Now()
		if w.line() != "PING\r\n" || time.Since(began) != time.Second {
			t.Errorf("the ping came after %v", time.Since(began))
		}
		w.sendAndExpect("PONG|SUB c 3|PUB c 5|", "-ERR 'maximum subscriptions exceeded'|-ERR 'Maximum Payload Violation'|EOF Maximum Message Payload Exceeded")
	})
}

// A client with more subscriptions than a reload allows gets an error and is closed.
// [client.md 13]
func TestLoweredSubscriptionLimit(t *testing.T) {
	b := newTestServer(t, defaults())
	few, many := b.dial(crlf(plainConnect+"SUB a 1|PING|")), b.dial(crlf(plainConnect+"SUB a 1|SUB b 2|PING|"))
	few.expectLines("PONG")
	many.expectLines("PONG")
	next := defaults()
	next.MaxSubs = 1
	b.clients.Apply(next)
	many.expectClose("Maximum Subscriptions Exceeded", "-ERR 'maximum subscriptions exceeded'")
	few.sendAndExpect("PING|", "PONG|")
}

// A client is idle as long as it has no messages and changes no subscription. Pings keep the connection open but do not
// count as activity. [M-3: sort=idle]
func TestPingsAreNoActivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := defaults()
		s.NoEarlyPing = true
		b := newPipeServer(t, s)
		listener, speaker := b.dial(crlf(plainConnect+"SUB a 1|PING|")), b.dial(crlf(plainConnect+"PING|"))
		listener.expectLines("PONG")
		speaker.expectLines("PONG")
		last := func(w *rawClient) time.Duration {
			return time.Since(b.broker.Conn(w.info.ClientID).Stats().LastActivity)
		}
		<-time.After(time.Minute)
		listener.sendAndExpect("PING|", "PONG|")
		if idle := last(listener); idle != time.Minute {
			t.Errorf("idle for %v after a ping", idle)
		}
		speaker.sendAndExpect("PUB a 1|x|PING|", "PONG|")
		listener.expectLines("MSG a 1 1", "x")
		for name, w := range map[string]*rawClient{"speaker": speaker, "listener": listener} {
			if idle := last(w); idle != 0 {
				t.Errorf("%s: idle for %v after a message", name, idle)
			}
		}
		<-time.After(time.Second)
		listener.sendAndExpect("UNSUB 1|PING|", "PONG|")
		if idle := last(listener); idle != 0 {
			t.Errorf("idle for %v after an UNSUB", idle)
		}
	})
}

// When a reload changes a user's permissions, the subscriptions that are no longer allowed are removed, and the client
// gets an error for each. [P-19]
func TestClientRegrant(t *testing.T) {
	b := newTestServer(t, defaults())
	w := b.dial(crlf(plainConnect + "SUB a 1|SUB b q 2|PING|"))
	w.expectLines("PONG")
	perms, err := access.NewPermissions(access.Rules{SubscribeAllow: []string{"a"}})
	if err != nil {
		t.Fatal(err)
	}
	b.broker.Conn(w.info.ClientID).Peer().Regrant(&core.Grant{Account: b.broker.Account(core.GlobalAccount), Permissions: perms})
	w.expectLines(`-ERR 'Permissions Violation for Subscription to "b" using queue "q" (sid "2")'`)
	w.sendAndExpect("PUB a 1|x|PUB b 1|y|", "MSG a 1 1|x|")
}

// The protocol log shows operations as they were received, with credentials hidden and payloads cut to the configured
// length. [C-14] [C-23]
func TestOperationLog(t *testing.T) {
	s := defaults()
	s.ProtocolLog = &core.ProtocolLog{MaxBytes: 4}
	b := newTestServer(t, s)
	w := b.dial(crlf(`CONNECT {"verbose":false,"headers":true,"user":"u","pass":"s3cr\"et","auth_token":"t0ken","sig":"s1g","jwt":"j.w.t"}|` +
		"SUB a q 1|UNSUB 1 7|UNSUB 1|PUB a r 9|123456789|HPUB a 12 13|NATS/1.0||x|PING|"))
	w.expectLines("PONG")
	for _, want := range []string{
		`<<- [CONNECT {"verbose":false,"headers":true,"user":"u","pass":"[REDACTED]","auth_token":"[REDACTED]","sig":"[REDACTED]","jwt":"[REDACTED]"}]`,
		"<<- [SUB a q 1]", "<<- [UNSUB 1 7]", "<<- [UNSUB 1]", "<<- [PUB a r 9]", `<<- MSG_PAYLOAD: ["1234..."]`, "<<- [HPUB a 12 13]", "<<- [PING]",
	} {
		if !b.log.Has(want) {
			t.Errorf("no line %s in %q", want, b.log.Lines())
		}
	}
	for _, secret := range []string{"s3cr", "t0ken", "s1g", "j.w.t"} {
		if b.log.Has(secret) {
			t.Errorf("%s is in the log", secret)
		}
	}
	headers := defaults()
	headers.ProtocolLog = &core.ProtocolLog{HeadersOnly: true}
	b.clients.Apply(headers)
	w.send(crlf("PUB a 6|hidden|HPUB a 12 18|NATS/1.0||hidden|PING|"))
	w.expectLines("PONG")
	if b.log.Has("hidden") || !b.log.Has(`MSG_PAYLOAD: ["NATS/1.0\r\n\r\n"]`) {
		t.Errorf("lines %q", b.log.Lines())
	}
	if !b.log.Has("TRC 127.0.0.1:") {
		t.Error("lines do not name the connection")
	}
}
