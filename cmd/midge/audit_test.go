package main

import (
	"encoding/json"
	"errors"
	"fmt"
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

// A server that joins during an audit is not taken for one that does not support it.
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
		if hasJoined.Load() {
			response, _ := json.Marshal(map[string]any{"data": monitor.Interestz{Name: "LATE"}})
			_ = m.Respond(response)
		}
	})
	if err := errors.Join(pingErr, interestErr, nc.Flush()); err != nil {
		t.Fatal(err)
	}
	p := newTestProgram(nil)
	status := p.run([]string{"interest-audit", "--server", url, "--user", "admin", "--password", "demo", "--again", "2"})
	if out := p.out.String(); status != 0 || !strings.Contains(out, "OTHER cannot be compared") || strings.Contains(out, "LATE") {
		t.Errorf("status %d\n%s%s", status, out, p.errs.String())
	}
}

// If a server's route permissions deny exporting a subject, the server does not learn of remote interest in that
// subject. Only the audit reveals this.
func TestAuditFindsMissingInterest(t *testing.T) {
	config := func(permissions string) func(map[string]*server.Server) string {
		return func(running map[string]*server.Server) string {
			routes := ""
			if one := running["ONE"]; one != nil {
				routes = fmt.Sprintf(`, routes: ["nats-route://%s"]`, one.ClusterAddr())
			}
			return `listen: "127.0.0.1:-1", system_account: SYS, server_name: ` + map[bool]string{true: "ONE", false: "TWO"}[routes == ""] + `
				cluster { name: C, listen: "127.0.0.1:-1"` + routes + permissions + ` }
				accounts { SYS { users: [ { user: admin, password: demo } ] }, SHOP { users: [ { user: shop, password: demo } ] } }`
		}
	}
	var s demo.System
	defer s.Stop()
	for _, d := range []demo.Server{
		{Name: "ONE", Config: config("")},
		{Name: "TWO", Config: config(`, permissions { export { deny: "orders" } }`)},
	} {
		if err := s.StartServer(d); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Connect(demo.Client{Server: "ONE", User: "shop", Subject: "orders", Queue: "q"}); err != nil {
		t.Fatal(err)
	}
	args := []string{"interest-audit", "--json", "--server", s.Server("TWO").ClientURL(), "--user", "admin", "--password", "demo"}
	// An audit sees only one server until the routes are up.
	for deadline := time.Now().Add(20 * time.Second); ; {
		p := newTestProgram(nil)
		status := p.run(args)
		var r auditResult
		if err := json.Unmarshal(p.out.Bytes(), &r); err != nil {
			t.Fatalf("%v in %s%s", err, p.out.String(), p.errs.String())
		}
		for _, d := range r.Differences {
			if status == 1 && d.Account == "SHOP" && d.Subject == "orders q" && d.Wants == "ONE" && d.Knows == "TWO" && d.Told == 1 && d.Held == 0 {
				return
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("status %d, %v", status, r)
		}
	}
}
