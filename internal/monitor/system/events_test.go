package system_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// The system account gets an event when a client connects, moves to another account, or disconnects. Each event is
// preceded by the new connection counts of the affected accounts. [M-8] [M-16]
func TestConnectionEvents(t *testing.T) {
	b := newBench(t, true)
	b.listen(b.account, "$SYS.ACCOUNT.>")
	b.listen(b.account, "$SYS.SERVER.ACCOUNT.>")
	c := b.join("A", "u")
	last := 0.0
	expect := func(subject, typ, keys string, conns float64) map[string]any {
		t.Helper()
		got := b.next()
		m := got.decodeJSON(t)
		if got.subject != subject || m["type"] != "io.nats.server.advisory.v1."+typ {
			t.Fatalf("%s of type %v, want %s of type %s", got.subject, m["type"], subject, typ)
		}
		if l := missingKeys(m, "type id timestamp server "+keys); l != nil {
			t.Errorf("%s lacks %v", subject, l)
		}
		server := m["server"].(map[string]any)
		if seq := server["seq"].(float64); seq <= last {
			t.Errorf("%s: seq %v after %v", subject, seq, last)
		} else {
			last = seq
		}
		if typ == "account_connections" && m["conns"] != conns {
			t.Errorf("%s: %v connections, want %v", subject, m["conns"], conns)
		}
		return m
	}
	const figures = "acc name conns leafnodes total_conns num_subscriptions sent received slow_consumers"
	expect("$SYS.SERVER.ACCOUNT.A.CONNS", "account_connections", figures, 1)
	expect("$SYS.ACCOUNT.A.SERVER.CONNS", "account_connections", figures, 1)
	m := expect("$SYS.ACCOUNT.A.CONNECT", "client_connect", "client", 0)
	who := m["client"].(map[string]any)
	if l := missingKeys(who, "start id acc user name lang ver kind client_type"); l != nil {
		t.Errorf("client lacks %v", l)
	}
	if who["user"] != "u" || who["name"] != "client name" || who["acc"] != "A" || who["id"] != float64(c.ID()) ||
		who["kind"] != "Client" || who["client_type"] != "nats" {
		t.Errorf("client %v", who)
	}
	if err := c.Admit(&core.Grant{Account: b.broker.Account("B"), User: "v"}); err != nil {
		t.Fatal(err)
	}
	expect("$SYS.SERVER.ACCOUNT.A.CONNS", "account_connections", figures, 0)
	expect("$SYS.ACCOUNT.A.SERVER.CONNS", "account_connections", figures, 0)
	expect("$SYS.SERVER.ACCOUNT.B.CONNS", "account_connections", figures, 1)
	expect("$SYS.ACCOUNT.B.SERVER.CONNS", "account_connections", figures, 1)
	expect("$SYS.ACCOUNT.B.CONNECT", "client_connect", "client", 0)
	c.AbortHandshake(protocol.StaleConnection)
	expect("$SYS.SERVER.ACCOUNT.B.CONNS", "account_connections", figures, 0)
	expect("$SYS.ACCOUNT.B.SERVER.CONNS", "account_connections", figures, 0)
	m = expect("$SYS.ACCOUNT.B.DISCONNECT", "client_disconnect", "client sent received reason", 0)
	if m["reason"] != "Stale Connection" || missingKeys(m["client"], "stop") != nil {
		t.Errorf("disconnect %v", m)
	}
}

// A leafnode causes connect and disconnect events like a client, and is included in its account's connection counts. A
// connection that this server dialed to a hub is only counted, because the hub publishes the event. [M-8]
func TestLeafnodeEvents(t *testing.T) {
	for kind, want := range map[core.Kind][]string{
		core.KindLeafHub: {"CONNS 1", "CONNECT Leafnode", "CONNS 0", "DISCONNECT Leafnode"}, core.KindLeafSpoke: {"CONNS 1", "CONNS 0", "DISCONNECT Leafnode"},
	} {
		b := newBench(t, true)
		b.listen(b.account, "$SYS.ACCOUNT.>")
		c := b.broker.NewConn(pipe(t), kind, new(fakePeer))
		if err := c.AdmitLeafnode(&core.Grant{Account: b.broker.Account("A"), User: "u"}); err != nil {
			t.Fatal(err)
		}
		c.NotifyOpened()
		c.AbortHandshake(protocol.ClientClosed)
		for _, w := range want {
			got := b.next()
			m := got.decodeJSON(t)
			has := got.subject[strings.LastIndexByte(got.subject, '.')+1:]
			if client, ok := m["client"].(map[string]any); ok {
				has += " " + client["kind"].(string)
			} else {
				has += fmt.Sprintf(" %v", m["leafnodes"])
			}
			if has != w {
				t.Errorf("%v: event %q, want %q", kind, has, w)
			}
		}
	}
}

// A client that is not let in causes two events: a failure, and a disconnect. [M-8]
func TestAuthErrorEvent(t *testing.T) {
	b := newBench(t, true)
	b.listen(b.account, "$SYS.>")
	c := b.broker.NewConn(pipe(t), core.KindClient, new(fakePeer))
	c.SetConnectOptions(&protocol.Connect{Lang: "go", Version: "1.2", User: "said"})
	c.AbortHandshake(protocol.AuthenticationFailure)
	for _, want := range []string{"$SYS.SERVER.NID.CLIENT.AUTH.ERR", "$SYS.ACCOUNT.$G.DISCONNECT"} {
		got := b.next()
		m := got.decodeJSON(t)
		client, _ := m["client"].(map[string]any)
		if got.subject != want || m["reason"] != "Authentication Failure" || client["user"] != "said" || client["acc"] != "$G" {
			t.Errorf("%s: %v", got.subject, m)
		}
	}
}

// Statistics are first published 250 ms after the start. The interval then doubles each time, up to ten seconds. Lame
// duck mode and the shutdown are published as events too. [M-9] [M-10]
func TestStatisticsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, true)
		b.listen(b.account, "$SYS.SERVER.NID.>")
		last := time.Now()
		for i, wait := range []time.Duration{250, 500, 1000, 2000, 4000, 8000, 10_000, 10_000} {
			got := b.nextWithoutTimeout()
			if d := time.Since(last); got.subject != "$SYS.SERVER.NID.STATSZ" || d != wait*time.Millisecond {
				t.Errorf("%d: %s after %v, want %v", i, got.subject, d, wait*time.Millisecond)
			}
			last = time.Now()
			m := got.decodeJSON(t)
			if l := missingKeys(m, "server statsz"); l != nil {
				t.Errorf("lacks %v", l)
			}
			if l := missingKeys(m["statsz"],
				"start mem cores cpu connections total_connections active_accounts subscriptions sent sent_to_clients "+
					"received received_from_clients slow_consumers gomaxprocs"); l != nil {
				t.Errorf("statsz lacks %v", l)
			}
		}
		b.system.PublishLameDuck()
		b.system.Stop()
		b.system.Stop() // the second call does nothing
		for _, want := range []string{"$SYS.SERVER.NID.LAMEDUCK", "$SYS.SERVER.NID.SHUTDOWN"} {
			got := b.nextWithoutTimeout()
			if m := got.decodeJSON(t); got.subject != want || m["id"] != "NID" || m["name"] != "server-one" {
				t.Errorf("%s: %v", got.subject, m)
			}
		}
	})
}

// Events without subscribers are not built, and no event is published in a user's account. [M-20]
func TestEventsStayInSystemAccount(t *testing.T) {
	b := newBench(t, true)
	b.listen(b.broker.Account("A"), ">")
	c := b.join("A", "u")
	c.AbortHandshake(protocol.ClientClosed)
	if seq := b.broker.NextEventSeq(); seq != 1 {
		t.Errorf("%d messages were stamped for nobody", seq-1)
	}
	b.listen(b.account, "$SYS.SERVER.NID.SHUTDOWN")
	b.system.Stop()
	if got := b.next(); got.subject != "$SYS.SERVER.NID.SHUTDOWN" {
		t.Errorf("an account heard %s", got.subject)
	}
	if b.account.SubscriptionCount() != 1 {
		t.Errorf("%d subscriptions are left", b.account.SubscriptionCount())
	}
}
