package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/demo"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/server"
)

// The audit finds no differences in a healthy system with routes, gateways and leafnodes.
func TestAuditOfTheDemo(t *testing.T) {
	var s demo.System
	defer s.Stop()
	if err := s.Start(demo.Servers, demo.Clients); err != nil {
		t.Fatal(err)
	}
	args := []string{"interest-audit", "--server", s.Server("EAST-1").ClientURL(), "--user", "admin", "--password", "demo", "--again", "20"}
	// The system account has routes of its own, which may come up after the others.
	for deadline := time.Now().Add(20 * time.Second); ; {
		p := newTestProgram(nil)
		status := p.run(args)
		if status != 0 || !strings.HasSuffix(p.out.String(), ": 0 differences\n") || time.Now().After(deadline) {
			t.Fatalf("status %d\n%s%s", status, p.out.String(), p.errs.String())
		}
		if strings.HasPrefix(p.out.String(), "6 servers") {
			break
		}
	}
	p := newTestProgram(nil)
	args[4], args[8] = "shop", "1"
	if status := p.run(args); status != 1 || !strings.Contains(p.errs.String(), "user of the system account") {
		t.Errorf("a user of another account: status %d, %s", status, p.errs.String())
	}
}

// The audit lists a server that hangs or does not support it, but not one that joins meanwhile.
func TestAuditListsOnlyServersThatStaySilent(t *testing.T) {
	var s demo.System
	defer s.Stop()
	if err := s.StartServer(demo.Server{Name: "ONE", Config: func(map[string]*server.Server) string {
		return `listen: "127.0.0.1:-1", server_name: ONE, system_account: SYS
			accounts { SYS { users: [ { user: admin, password: demo } ] } }`
	}}); err != nil {
		t.Fatal(err)
	}
	url := s.Server("ONE").ClientURL()
	nc, err := nats.Connect(url, nats.UserInfo("admin", "demo"))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	var hasJoined atomic.Bool
	_, pingErr := nc.Subscribe("$SYS.REQ.SERVER.PING", func(m *nats.Msg) {
		hasJoined.Store(true)
		_ = m.Respond([]byte(`{"server":{"name":"OTHER"}}`))
		_ = m.Respond([]byte(`{"server":{"name":"LATE"}}`))
	})
	_, interestErr := nc.Subscribe("$SYS.REQ.SERVER.PING.INTERESTZ", func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"data":{"server_name":"TWO","links":[{"type":"route","peer":"FROZEN"},{"type":"leafnode","peer":"EDGE"}]}}`))
		if hasJoined.Load() {
			_ = m.Respond([]byte(`{"data":{"server_name":"LATE"}}`))
		}
	})
	if err := errors.Join(pingErr, interestErr, nc.Flush()); err != nil {
		t.Fatal(err)
	}
	p := newTestProgram(nil)
	status := p.run([]string{"interest-audit", "--server", url, "--user", "admin", "--password", "demo", "--again", "2", "--json"})
	var r auditResult
	if err := json.Unmarshal(p.out.Bytes(), &r); err != nil || status != 0 || !slices.Equal(r.Unsupported, []string{"FROZEN", "OTHER"}) {
		t.Errorf("status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
}

// If a server's route permissions deny exporting a subject, the server does not learn of remote interest in that
// subject. If they deny importing it, the other server does not. Only the audit reveals this. It reports neither the
// subscriptions that do get messages, nor a subject that both servers deny.
func TestAuditFindsMissingInterest(t *testing.T) {
	config := func(notExported, notImported string) func(map[string]*server.Server) string {
		return func(running map[string]*server.Server) string {
			routes := ""
			if one := running["ONE"]; one != nil {
				routes = fmt.Sprintf(`, routes: ["nats-route://%s"]`, one.ClusterAddr())
			}
			return `listen: "127.0.0.1:-1", system_account: SYS, server_name: ` + map[bool]string{true: "ONE", false: "TWO"}[routes == ""] + `
				cluster { name: C, listen: "127.0.0.1:-1"` + routes + `
					permissions { export { deny: [` + notExported + `] }, import { deny: [` + notImported + `] } } }
				accounts { SYS { users: [ { user: admin, password: demo } ] }, SHOP { users: [ { user: shop, password: demo } ] } }`
		}
	}
	var s demo.System
	defer s.Stop()
	for _, d := range []demo.Server{
		{Name: "ONE", Config: config("local, agreed", "private")},
		{Name: "TWO", Config: config("local, orders", "private, agreed, secret")},
	} {
		if err := s.StartServer(d); err != nil {
			t.Fatal(err)
		}
		for _, c := range []demo.Client{{Subject: "orders", Queue: "q"}, {Subject: "local"}, {Subject: "private"}, {Subject: "agreed"}, {Subject: "secret"}} {
			c.Server, c.User = d.Name, "shop"
			if err := s.Connect(c); err != nil {
				t.Fatal(err)
			}
		}
	}
	args := []string{"interest-audit", "--json", "--server", s.Server("TWO").ClientURL(), "--user", "admin", "--password", "demo"}
	want := []monitor.InterestDifference{
		{Type: "route", Wants: "ONE", Knows: "TWO", Account: "SHOP", Subject: "orders q", Told: 1},
		{Type: "route", Wants: "TWO", Knows: "ONE", Account: "SHOP", Subject: "secret", Told: 1},
	}
	// An audit sees only one server until the routes are up.
	for deadline := time.Now().Add(20 * time.Second); ; {
		p := newTestProgram(nil)
		status := p.run(args)
		var r auditResult
		if err := json.Unmarshal(p.out.Bytes(), &r); err != nil {
			t.Fatalf("%v in %s%s", err, p.out.String(), p.errs.String())
		}
		if status == 1 && slices.Equal(r.Differences, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("status %d, %v", status, r)
		}
	}
}
