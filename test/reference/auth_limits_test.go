package reference_test

import "fmt"

// limitScenarios compare limits of 0 and less, and limits that do not fit together.
func limitScenarios() (scenarios []scenario) {
	const user = "users: [{user: a, password: pw}]"
	for _, value := range []int{0, -1, -2} {
		for _, option := range []string{"max_connections", "max_subscriptions", "max_control_line"} {
			scenarios = append(scenarios, scenario{name: fmt.Sprintf("limit/%s=%d", option, value), play: func(r *run) {
				r.start("s", fmt.Sprintf("%s: %d\nauthorization { %s }", option, value, user)).noteAdmission()
			}})
		}
		scenarios = append(scenarios, scenario{name: fmt.Sprintf("limit/account-connections=%d", value), play: func(r *run) {
			r.start("s", fmt.Sprintf("accounts { A { %s, limits { max_connections: %d } } }", user, value)).noteAdmission()
		}})
	}
	return append(scenarios, scenario{name: "limit/reload-to-no-connections", play: func(r *run) {
		n := r.start("s", "max_connections: 10")
		client := n.connect()
		r.note("reload", "accepted", n.reload("max_connections: 0"))
		r.note("client", "connection", stateOf(client))
		n.noteAdmission()
	}}, scenario{name: "limit/storage-exceeded", play: func(r *run) {
		r.start("s", `jetstream { store_dir: "<dir>/js", max_file_store: 10MB }
			accounts { A { jetstream { max_file: 8MB } }, B { jetstream { max_file: 8MB } } }`)
	}}, scenario{name: "limit/default-permissions-of-callout", play: func(r *run) {
		r.start("s", "accounts { AUTH { users: [{user: auth, password: pw}] }, APP { default_permissions { publish: a } } }\n"+
			authorization("auth_callout { issuer: "+accountA.id+", account: AUTH, auth_users: [auth] }"))
	}})
}

// noteAdmission notes whether the user "a" can log in and stay.
func (n *node) noteAdmission() {
	c := n.tryConnect(as("a"))
	n.note("client", "login", choose(c != nil && stateOf(c) == stays, stays, refused))
}
