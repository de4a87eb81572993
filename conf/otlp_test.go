package conf

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// Every key of the otlp block is read. Omitted keys stay zero, so that environment variables can supply them. [O-10]
// [O-11]
func TestOTLP(t *testing.T) {
	for text, want := range map[string]*OTLP{
		``:                                       nil,
		`trace: true`:                            nil,
		`trace { otlp: true }`:                   {},
		`trace { otlp: false }`:                  {Off: true},
		`trace { otlp {} }`:                      {},
		`trace { otlp { limit: 0 } }`:            {Limit: -1},
		`trace { otlp { redact: names } }`:       {RedactNames: true},
		`trace { otlp { url: "https://c" } }`:    {URL: "https://c"},
		`trace { otlp { accounts: ["$G", A] } }`: {Accounts: []string{"$G", "A"}},
		`trace { jetstream: lifecycle, otlp {
			url: "http://c:4318", headers { Authorization: "Bearer x" }, compression: none, timeout: 5s
			tls { ca_file: a, cert_file: b, key_file: c }, service: broker, attributes { env: prod }, limit: 7
			interval: "2s", queue: 10, batch: 5, redact: [subjects, names], adhoc: true, collector: true
		} }`: {
			URL: "http://c:4318", Headers: map[string]string{"Authorization": "Bearer x"}, Compression: "none", Timeout: 5 * time.Second,
			CAFile: "a", CertFile: "b", KeyFile: "c", Service: "broker", Attributes: map[string]string{"env": "prod"}, Limit: 7,
			Interval: 2 * time.Second, Queue: 10, Batch: 5, RedactSubjects: true, RedactNames: true, Adhoc: true, Collector: true,
		},
	} {
		o, _, err := Parse(text, "x.conf")
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if !reflect.DeepEqual(o.OTLP, want) {
			t.Errorf("%s:\n got %+v\nwant %+v", text, o.OTLP, want)
		}
	}
}

func TestOTLPProblems(t *testing.T) {
	checkProblemTable(t, [][2]string{
		{`trace {otlp: 5}`, `1:7: field "otlp" should be a boolean or a map, got int64`},
		{`trace {otlp {urls: "x"}}`, `1:13: unknown field "urls"`},
		{`trace {otlp {url: "c:4318"}}`, `1:7: otlp: url has to be that of a collector, such as http://127.0.0.1:4318`},
		{`trace {otlp {redact: payload}}`, `1:13: redact should be subjects, names or both, got "payload"`},
		{`trace {otlp {limit: -2}}`, `1:13: limit value can not be negative`},
		{`trace {otlp {tls {cert_file: x}}}`, `1:7: otlp: tls: a client certificate needs both cert_file and key_file`},
		{`trace {otlp {compression: zstd}}`, `1:7: otlp: compression has to be gzip or none`},
	})
}

// A reload may change any OTLP setting, and the reload's log lines contain no secrets. [O-13]
func TestOTLPIsReloadable(t *testing.T) {
	old := options(t, `trace { otlp { url: "http://user:hidden@a" } }`)
	next := options(t, `trace { otlp { url: "http://b", headers { k: hidden }, accounts: nobody } }`)
	changes, err := Diff(old, next)
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Join(changes.Lines, "\n"); !strings.Contains(lines, "Reloaded: otlp") || strings.Contains(lines, "hidden") {
		t.Errorf("logs %q", lines)
	}
	if err := next.Validate(); err == nil || err.Error() != `otlp: there is no account "nobody"` {
		t.Errorf("accounts that are not there: %v", err)
	}
}
