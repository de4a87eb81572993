package redact

import (
	"strings"
	"testing"
)

var (
	seed  = "SU" + strings.Repeat("A", 56)
	token = "eyJ0eXAiOiJKV1QifQ.eyJzdWIiOiJVIn0.c2ln-_"
)

func TestURL(t *testing.T) {
	for url, want := range map[string]string{
		"nats://h:1":            "nats://h:1",
		"nats://u:p@h:1":        "nats://u:xxxxx@h:1",
		"nats://token@h":        "nats://xxxxx@h",
		"nats://u:a/b c@d?e@h":  "nats://u:xxxxx@h",
		"u:p@h:1":               "u:xxxxx@h:1",
		"u:p://q@h":             "u:xxxxx@h",
		"https://h/jwt?key=abc": "https://h/jwt?xxxxx",
	} {
		if got := URL(url); got != want {
			t.Errorf("URL(%q) = %q, want %q", url, got, want)
		}
	}
}

func TestText(t *testing.T) {
	public := "A" + seed[:55]
	for text, want := range map[string]string{
		"key " + seed + " of " + public:                                                    "key [REDACTED] of " + public,
		`open "a\n` + seed + `\n` + token + `"`:                                            `open "a\n[REDACTED]\n[REDACTED]"`,
		"open -----BEGIN EC PRIVATE KEY-----\nabc\n-----END EC PRIVATE KEY-----: too long": "open [REDACTED]: too long",
		`got "nats://u:p@h:1" and nats://t@h`:                                              `got "nats://u:xxxxx@h:1" and nats://xxxxx@h`,
		`address "u:p@h:1" of a@example.com`:                                               `address "u:xxxxx@h:1" of a@example.com`,
		`"http://h:1/x": no`:                                                               `"http://h:1/x": no`,
	} {
		if got := Text(text); got != want {
			t.Errorf("Text(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestTruncate(t *testing.T) {
	fits := strings.Repeat("x", MaxNameBytes)
	for text, want := range map[string]string{"": "", fits: fits, fits + "y": fits, fits[1:] + "é": fits[1:]} {
		if got := Truncate(text); got != want {
			t.Errorf("%q became %q", text, got)
		}
	}
}

var configs = map[string]string{
	`{user: a, password: abc, prot: 1}`:            `{user: a, password: ***, prot: 1}`,
	`{"pass":"a,\"b}","user":"a"}`:                 `{"pass":********,"user":"a"}`,
	"token abc def\nport: 1":                       "token *******\nport: 1",
	"password: a,b;c }":                            "password: ***** }",
	"password: 'ab\nport: 1":                       "password: ***\nport: 1",
	"password: [\n a,\n \"]\"\n], port: 1":         "password: *\n***\n****\n*, port: 1",
	"otlp { headers { A: b }, url: x }":            "otlp { headers ********, url: x }",
	"X: abc\nY = $X\nZ: 1\npass: $Y\nkey: $ecret":  "X: ***\nY = $X\nZ: 1\npass: $Y\nkey: ******",
	`routes: ["nats://u:a b@h:1", "nats://t@h:2"]`: `routes: ["nats://u:***@h:1", "nats://*@h:2"]`,
	"trusted: " + seed:                             "trusted: " + strings.Repeat("*", len(seed)),
	"# old password: abc":                          "# old password: ***",
	`url: "http://h/?a=b", users: ["a:b"]`:         `url: "http://h/?***", users: *******`,
	`pass: !abc`:                                   `pass: ****`,
	`pass !abc`:                                    `pass ****`,
	`key_file: "a.key", max_sub_tokens: 3`:         `key_file: "a.key", max_sub_tokens: 3`,
}

func TestConfig(t *testing.T) {
	for text, want := range configs {
		if got := Config(text); got != want {
			t.Errorf("Config(%q) = %q, want %q", text, got, want)
		}
	}
	if got := Config("pasword: abc", "pasword"); got != "pasword: ***" {
		t.Errorf("a misspelled key: %q", got)
	}
}

// Config keeps every line and column, and nothing panics.
func FuzzRedact(f *testing.F) {
	for text := range configs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		URL(Text(text))
		got := Config(text)
		if len(got) != len(text) {
			t.Fatalf("%q became %q", text, got)
		}
		for i := range len(text) {
			if got[i] != text[i] && (got[i] != '*' || text[i] == '\n') {
				t.Fatalf("%q became %q", text, got)
			}
		}
	})
}
