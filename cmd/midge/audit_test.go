package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/cmd/midge/internal/demo"
	"github.com/midge-nats/midge/server"
)

// The audit finds no differences in a healthy system with routes, gateways and leafnodes.
func TestAuditOfTheDemo(t *testing.T) {
	var s demo.System
	defer s.Stop()
	if err := s.Start(demo.Servers, demo.Clients); err != nil {
		t.Fatal(err)
	}
	p := newTestProgram(nil)
	args := []string{"interest-audit", "--server", s.Server("EAST-1").ClientURL(), "--user", "admin", "--password", "demo", "--again", "20"}
	if status := p.run(args); status != 0 || !strings.Contains(p.out.String(), "6 servers") || !strings.HasSuffix(p.out.String(), ": 0 differences\n") {
		t.Errorf("status %d\n%s%s", status, p.out.String(), p.errs.String())
	}
	p = newTestProgram(nil)
	args[4], args[8] = "shop", "1"
	if status := p.run(args); status != 1 || !strings.Contains(p.errs.String(), "user of the system account") {
		t.Errorf("a user of another account: status %d, %s", status, p.errs.String())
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
