package conf

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// A file that a program has written as JSON means what the program meant. [C-30]
func TestJSONAsProgramsWriteIt(t *testing.T) {
	for text, same := range map[string]string{
		`{"authorization": {"token": "a\u0026b\/\ud83d\ude00\u00e4"}}`:      `authorization { token: 'a&b/😀ä' }`,
		`{"authorization": {"token": "\b\f\\u0041"}}`:                       `authorization { token: "\x08\x0c\\u0041" }`,
		`{"mappings": {"a.\u003e": "b.\u003e"}}`:                            `mappings { "a.>": "b.>" }`,
		`{"mappings": {"a.\u003e": "b.\u003e"}} # and a comment`:            `mappings { "a.>": "b.>" }`,
		`{"server_metadata": {"a\"b\\": "c"}}`:                              `server_metadata { 'a"b\': c }`,
		`server_metadata { "a\b\users": c }`:                                `server_metadata { 'a\b\users': c }`,
		`{"max_payload": 1.048576e+06, "port": 4333.0, "max_pending": 1E8}`: `max_payload: 1MB, port: 4333, max_pending: 100M`,
		`{"authorization": {"timeout": 5e-1}}`:                              `authorization { timeout: 0.5 }`,
		`authorization { token: 1e6 }`:                                      `authorization { token: "1e6" }`,
		"{\"port\"\n:\n4333\n,\"debug\":\r\n\ttrue}":                        `port: 4333, debug: true`,
		`{"server_name": null, "cluster": null, "debug": null, "port": 1}`:  `port: 1`,
		`{"accounts": {"A": {"exports": null, "mappings": {"a": null}}}}`:   `accounts { A {} }`,
		`{"authorization": {"token": "null"}}`:                              `authorization { token: 'null' }`,
	} {
		if !equivalentOptions(options(t, text), options(t, same)) {
			t.Errorf("%s does not mean %s", text, same)
		}
	}
}

// A value that is missing or mangled never becomes a password, and never turns a protection off. [C-30]
func TestJSONMistakes(t *testing.T) {
	t.Setenv("FROM_JQ", "null")
	for text, want := range map[string]string{
		`{"authorization": {"users": [{"user": "a", "password": null}]}}`:                 "t.conf:1:55: password has null",
		`{"authorization": {"users": [{"user": "a", "permissions": {"publish": null}}]}}`: "publish has null",
		`{"accounts": {"A": {"default_permissions": {"publish": {"deny": [null]}}}}}`:     "deny has null",
		`{"accounts": {"A": {"exports": [{"stream": "a", "accounts": null}]}}}`:           "accounts has null",
		`{"leafnodes": {"remotes": [{"url": "nats://hub", "deny_exports": null}]}}`:       "deny_exports has null",
		`{"cluster": {"authorization": null}}`:                                            "authorization has null",
		`{"tls": {"verify": null}}`:                                                       "verify has null",
		`{"jetstream": {"key": null}}`:                                                    "key has null",
		`{"jetstream": {"store_dir": null}}`:                                              "store_dir has null",
		`authorization { token: $FROM_JQ }`:                                               "token has null",
		`{"authorization": {"token": ""}}`:                                                `"token" is empty`,
		`{"server_name": "\ud83d"}`:                                                       "Half of a surrogate pair",
		`store_dir: "C:\users"`:                                                           "four hexadecimal digits",
		`store_dir: "C:\bin"`:                                                             "Invalid escape character 'b'",
		`store_dir: "\u12`:                                                                "four hexadecimal digits",
		`store_dir: "\`:                                                                   "Unexpected EOF",
		`{"max_payload": 1e999}`:                                                          "out of the range",
	} {
		if _, _, err := Parse(text, "t.conf"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// An option that may not be null may not be so under any of its names.
func TestNullIsRefusedUnderEachAlias(t *testing.T) {
	protecting := slices.Concat(protectingBlocks, protectingOptions)
	for _, anchor := range []string{"top-level", "account", "cluster", "gateway", "leafnodes", "leafnode-remote", "jetstream", "websocket", "mqtt"} {
		for _, o := range readReference(t).blocks[anchor] {
			for _, alias := range o.names {
				if slices.Contains(protecting, o.names[0]) && !slices.Contains(protecting, alias) {
					t.Errorf("%s: %s may be null, but %s may not", anchor, alias, o.names[0])
				}
			}
		}
	}
}

// Whatever text encoding/json writes comes back unchanged, as a key and as a value.
func FuzzJSONStrings(f *testing.F) {
	f.Add("<a>&\u2028\x00\b\f\"\\/😀")
	f.Fuzz(func(t *testing.T, s string) {
		s = "x" + strings.ToValidUTF8(s, "?")
		text, _ := json.Marshal(map[string]any{"server_metadata": map[string]string{s: s}})
		if got := options(t, string(text)).Metadata; got[s] != s {
			t.Errorf("%s: %q", text, got)
		}
	})
}
