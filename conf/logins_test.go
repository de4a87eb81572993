package conf

import (
	"slices"
	"strings"
	"testing"
)

// Each configuration that locks somebody out gets its warning or note.
func TestLockouts(t *testing.T) {
	const callout = `auth_callout { issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA, auth_users: [auth]`
	for _, row := range []struct{ config, warning, note string }{
		{`accounts { AUTH { imports: [{service: {account: E, subject: "$SYS.REQ.USER.*"}}] }, E { exports: [{service: "$SYS.>"}] } }
			authorization { ` + callout + ", account: AUTH } }", "import exactly", ""},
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
