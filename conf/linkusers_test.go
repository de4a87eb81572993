package conf

import (
	"fmt"
	"strings"
	"testing"
)

func TestLinkUsers(t *testing.T) {
	for fields, want := range map[string]string{
		``:                            "[]",
		`user: a, password: x`:        "[{a x}]",
		`user: a, password: [x, y]`:   "[{a x} {a y}]",
		`users: [{user: a, pass: x}]`: "[{a x}]",
		`users: [{user: a, password: x}, {user: a, password: y}, {username: b, password: z}]`: "[{a x} {a y} {b z}]",

		`password: [x, y]`:                                         "has passwords but no user",
		`user: a, password: []`:                                    "password is an empty list",
		`user: a, password: [1]`:                                   "put it in quotes",
		`users: [{password: x}]`:                                   "User entry requires a user",
		`user: a, password: [x, ""]`:                               "password has an empty entry",
		`user: a, password: [""]`:                                  "password has an empty entry",
		`users: [{user: a, password: x}, {user: a, password: ""}]`: "would admit a server without a password",
		`users: [{user: a}]`:                                       "would admit a server without a password",
		`users: [x]`:                                               "an entry of users has to be a map",
		`users: [{user: a, permissions: {}}]`:                      `unknown field "permissions"`,
		`user: a, users: [{user: b, password: x}]`:                 "Can not have a single user/pass and a users array",
		`user: a, password: [` + strings.Repeat("x,", maxLinkUsers) + `y]`: "more than 16 passwords",
	} {
		o, _, err := Parse(fmt.Sprintf("cluster { authorization { %[1]s } }\ngateway { authorization { %[1]s } }", fields), "f")
		switch {
		case err != nil && !strings.Contains(err.Error(), want):
			t.Errorf("%s: %v, want %s", fields, err, want)
		case err == nil && (listUsers(o.Cluster.Users()) != want || listUsers(o.Gateway.Users()) != want):
			t.Errorf("%s: %v and %v, want %s", fields, listUsers(o.Cluster.Users()), listUsers(o.Gateway.Users()), want)
		}
	}
}

func TestEmptyLinkPasswordInEmbeddedOptions(t *testing.T) {
	o := &Options{Cluster: ClusterOpts{Username: "a", Password: "x", OtherUsers: []LinkUser{{Username: "a"}}}}
	o.SetDefaults()
	if err := o.Validate(); err == nil || !strings.Contains(err.Error(), "empty password") {
		t.Errorf("got %v, want a refusal of the empty password", err)
	}
}

func TestHashAsFirstLinkPasswordWarns(t *testing.T) {
	const (
		cluster = `cluster { port: 6222, authorization { user: u, password: %s }, routes: [%s] }`
		gateway = `gateway { name: A, port: 7222, authorization { user: u, password: %s }, gateways: [{name: A, url: "nats://a:1"}, {name: B, url: %s}] }`
		with    = `"nats://u:x@b:1"`
		without = `"nats://b:1"`
	)
	for _, c := range []struct {
		block, password, url string
		warns                bool
	}{
		{cluster, "HASH", with, false},
		{cluster, "HASH", "", false}, // a seed server, which has no routes to dial
		{cluster, "[HASH, HASH]", with, false},
		{cluster, "[x, HASH]", "", false},
		{cluster, "[HASH, x]", with, true},
		{cluster, "[HASH, HASH]", "", true},
		{gateway, "HASH", with, false},
		{gateway, "[HASH, HASH]", with, false},
		{gateway, "[x, HASH]", without, false},
		{gateway, "[HASH, x]", with, true},
		{gateway, "HASH", without, true},
	} {
		text := fmt.Sprintf(c.block, strings.ReplaceAll(c.password, "HASH", `"$2a$11$abcdefgh"`), c.url)
		o, _, err := Parse(text, "f")
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(o.Unused())
		if strings.Contains(got, "bcrypt hash") != c.warns || (c.warns && !strings.Contains(got, "f:1:")) {
			t.Errorf("%s: warnings are %s", text, got)
		}
	}
}

// listUsers formats users with their passwords.
func listUsers(users []LinkUser) string {
	var texts []string
	for _, u := range users {
		texts = append(texts, "{"+u.Username+" "+u.Password+"}")
	}
	return fmt.Sprint(texts)
}
