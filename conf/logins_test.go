package conf

import (
	"slices"
	"strings"
	"testing"
)

// Each configuration in which logins have changed gets its warning or note, and the remedy ends the warning.
func TestLoginChanges(t *testing.T) {
	const (
		mapped  = `tls { verify_and_map: true }` + "\n"
		web     = `websocket { port: -1, no_tls: true }` + "\n"
		leaf    = `leafnodes { port: -1 }` + "\n"
		system  = `system_account: SYS, accounts { SYS { users: [{user: sys, password: p}] }, APP {} }` + "\n"
		callout = `auth_callout { issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA, auth_users: [auth]`
		own     = `accounts { AUTH { users: [{user: auth, password: p}] }, APP {} }` + "\n"
	)
	users := func(list string) string { return "authorization { users: [" + list + "] }\n" }
	for _, row := range []struct{ config, warning, note string }{
		{mapped + users("{user: u}"), "", ""},
		{web + leaf + users("{user: u}"), "", ""},
		{mapped + web + users("{user: u}, {user: v}"), `user "u" (and 1 more) has only a certificate, so the websocket listener`, ""},
		{mapped + web + users("{user: u, allowed_connection_types: [standard]}"), "", ""},
		{mapped + web + users("{user: u, allowed_connection_types: [websocket]}"), "", ""},
		{mapped + leaf + users("{user: u}"), "leave LEAFNODE and LEAFNODE_WS out", "leafnodes log in by password"},
		{`leafnodes { port: -1, ` + mapped + "}\n" + users("{user: u}"), "so the client listener", ""},
		{mapped + users("{user: u, password: p}"), "needs its password as well as its certificate", ""},
		{mapped + users("{user: u, password: p, allowed_connection_types: [STANDARD]}"), "", "needs its password as well"},
		{mapped + users("{user: u}") + "no_auth_user: u", `move "no_auth_user"`, ""},
		{mapped + users("{user: u}") + "websocket { port: -1, no_tls: true, no_auth_user: u }", "", ""},
		{system, "a client without credentials is refused", ""},
		{mapped + `system_account: SYS, accounts { SYS { users: [{user: sys}] } }`, "to admit it, add its user", ""},
		{`accounts { AUTH { imports: [{service: {account: E, subject: "$SYS.REQ.USER.*"}}] }, E { exports: [{service: "$SYS.>"}] } }
			authorization { ` + callout + ", account: AUTH } }", "import exactly", ""},
		{system + "authorization {}", "", ""},
		{system + "no_auth_user: sys", "", ""},
		{leaf + "websocket { port: -1, no_tls: true, authorization { token: t } }", "", "admit no leafnode"},
		{users("{user: u, allowed_connection_types: [WEBSOCKET]}") + "jetstream {}, mqtt { port: -1 }, websocket { port: -1, " + mapped + "}",
			"", "MQTT over WebSocket follows"},
		{own + "authorization { " + callout + ", account: AUTH } }", "", ""},
		{own + "authorization { " + callout + ", account: AUTH, allowed_accounts: [APP] } }", "", "can place users in any account"},
		{own + "websocket { port: -1, no_tls: true, no_auth_user: auth }, authorization { " + callout + ", account: AUTH } }", "", "also decides about"},
		{"authorization { users: [{user: auth, password: p}], " + callout + " } }", "", "change the passwords and tokens"},
		{"accounts { A { limits { max_subs: 0 } } }", "", `allows account "A" nothing`},
		{"max_connections: 0", "refuses every client", ""},
		{"max_conn: -1", "refuses every client", ""},
		{"max_connections: 1", "", ""},
		{`accounts { AUTH { users: [{user: auth, password: p}], default_permissions { publish: a } } }
			authorization { ` + callout + ", account: AUTH } }", "", "only to clients that skip the callout"},
		{"accounts { A { limits { max_conn: 5 } } }", "", ""},
		{`accounts { A { exports: [{stream: "a.*", account_token_position: 2, accounts: [B]}] }, B {} }`, `"accounts" is not used`, ""},
	} {
		warnings, notes := loadWarningsAndNotes(t, row.config)
		for _, kind := range []struct{ got, want string }{{warnings, row.warning}, {notes, row.note}} {
			if !strings.Contains(kind.got, kind.want) || (kind.want == "") != (kind.got == "") {
				t.Errorf("%s\ngot %q, want %q", row.config, kind.got, kind.want)
			}
		}
	}
}

// The limits of a standalone server's accounts must fit into its storage together. [J-132]
func TestExcessStorageLimits(t *testing.T) {
	const accounts = `accounts { A { jetstream { max_file: 8MB, max_mem: 1MB } }, B { jetstream { max_file: 8MB } }, C { jetstream: enabled } }`
	for config, want := range map[string]string{
		"jetstream { max_file_store: 10MB }":                        `account "B", the accounts' limits add up to more than "max_file_store"`,
		"jetstream { max_memory_store: 1KB }":                       `"max_memory_store"`,
		"jetstream { max_file_store: 16MB, max_memory_store: 1MB }": "",
		"jetstream { max_file_store: 10MB }, server_name: s, cluster { name: C, port: -1, routes: [\"nats://h:1\"] }": "",
	} {
		got, _ := loadWarningsAndNotes(t, config+"\n"+accounts)
		if !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("%s\ngot %q, want %q", config, got, want)
		}
	}
}

func loadWarningsAndNotes(t *testing.T, config string) (warnings, notes string) {
	t.Helper()
	o, report, err := Parse(config, "t.conf")
	if err != nil {
		t.Fatalf("%s\n%v", config, err)
	}
	for _, p := range report.Notes {
		if p.Pos.Line == 0 {
			t.Errorf("%s\nno line for %q", config, p.Text)
		}
		if slices.Contains(o.Unused(), p) {
			warnings += p.Text
		} else {
			notes += p.Text
		}
	}
	return warnings, notes
}
