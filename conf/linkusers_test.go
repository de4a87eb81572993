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

		`password: [x, y]`:                         "has passwords but no user",
		`user: a, password: []`:                    "password is an empty list",
		`user: a, password: [1]`:                   "put it in quotes",
		`users: [{password: x}]`:                   "User entry requires a user",
		`users: [x]`:                               "an entry of users has to be a map",
		`users: [{user: a, permissions: {}}]`:      `unknown field "permissions"`,
		`user: a, users: [{user: b, password: x}]`: "Can not have a single user/pass and a users array",
		`user: a, password: [` + strings.Repeat("x,", maxLinkUsers) + `y]`: "more than 16 passwords",
	} {
		o, _, err := Parse(fmt.Sprintf("cluster { authorization { %[1]s } }\ngateway { authorization { %[1]s } }", fields), "f")
		switch {
		case err != nil && !strings.Contains(err.Error(), want):
			t.Errorf("%s: %v, want %s", fields, err, want)
		case err == nil && (fmt.Sprint(o.Cluster.Users()) != want || fmt.Sprint(o.Gateway.Users()) != want):
			t.Errorf("%s: %v and %v, want %s", fields, o.Cluster.Users(), o.Gateway.Users(), want)
		}
	}
}
