package conf

import (
	"errors"
	"strings"
	"testing"
)

// A negative size or duration gets a warning with its line, unless the option gives it a meaning.
func TestNegativeValues(t *testing.T) {
	provideExampleFiles(t)
	const (
		remote      = `url: "nats://hub:7422"`
		certificate = "cert_file: server.pem, key_file: server.key"
	)
	for _, c := range []struct {
		at           configTemplate
		option, want string
	}{
		{"%s", "max_payload: -5", "warning"},
		{"%s", "max_payload: -1", "warning"},
		{"%s", "max_pending: -1", "warning"},
		{"%s", "ping_max: -1", "warning"},
		{"cluster {port: 1 %s}", "ping_max: -1", "warning"},
		{"cluster {%s}", "ping_max: -1", "warning"},
		{"%s", `ping_interval: "-1s"`, "warning"},
		{"%s", `ping_interval: "-0s"`, ""},
		{"%s", `write_deadline: "-1s"`, "warning"},
		{"authorization {%s}", "timeout: -1", "warning"},
		{"tls {" + certificate + "%s}", "timeout: -0.5", "warning"},
		{"cluster {port: 1, tls {" + certificate + "%s}}", "timeout: -1", "warning"},
		{"resolver_tls {%s}", "timeout: -1", "warning"},
		{"websocket {port: 1 %s}", "handshake_timeout: -1", "warning"},
		{"websocket {%s}", "handshake_timeout: -1", "warning"},
		{"websocket {%s}", `ping_interval: "-1s"`, "warning"},
		{"leafnodes {%s remotes: [{" + remote + "}]}", `dial_timeout: "-1s"`, "warning"},
		{"leafnodes {%s remotes: [{" + remote + `, dial_timeout: "1s"}]}`, `dial_timeout: "-1s"`, "warning"},
		{"leafnodes {remotes: [{" + remote + "%s}]}", `dial_timeout: "-1s"`, "warning"},
		{"leafnodes {remotes: [{" + remote + "%s}]}", `first_info_timeout: "-1s"`, "warning"},
		{"leafnodes {remotes: [{" + remote + ", disabled: true %s}]}", `first_info_timeout: "-1s"`, "warning"},
		{"leafnodes {remotes: [{" + remote + `, proxy {url: "http://p:1" %s}}]}`, `timeout: "-1s"`, "warning"},
		{"jetstream {%s}", `sync_interval: "-1s"`, "warning"},
		{"jetstream {limits {batch {%s}}}", `timeout: "-1s"`, "warning"},
		{"jetstream {%s}", "max_file_store: -1", ""},
		{"accounts {A {limits {%s}}}", "max_payload: -1", ""},
	} {
		text := c.at.with("\n" + c.option + "\n")
		_, report, err := Parse(text, "x.conf")
		var got string
		var problems []Problem
		if list, ok := errors.AsType[*Errors](err); ok {
			got, problems = "error", list.Problems
		} else if err != nil {
			t.Fatalf("%s: %v", text, err)
		} else if len(report.Warnings) > 0 {
			got, problems = "warning", report.Warnings
		}
		if got != c.want {
			t.Errorf("%s: got %q %v, want %q", text, got, problems, c.want)
		}
		key, _, _ := strings.Cut(c.option, ":")
		for _, p := range problems {
			if p.Pos.Line != 2 || !strings.HasPrefix(p.Text, key+" is negative") {
				t.Errorf("%s: %v", text, p)
			}
		}
	}
}
