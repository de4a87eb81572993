package conf

import (
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// Each mistake in the trace options is reported with its line. [D-14]
func TestMsgTraceMistakes(t *testing.T) {
	for text, want := range map[string]string{
		`trace { view: opak }`:                                      `full, opaque or none, got "opak"`,
		`trace { view: false }`:                                     "full, opaque or none",
		`trace { view: "" }`:                                        "full, opaque or none",
		`trace { domain: "a b" }`:                                   "cannot contain spaces",
		`trace { insiders: ["A/"] }`:                                "ACCOUNT/USER",
		`trace { insiders: [B] }`:                                   `there is no account "B"`,
		`trace { insiders: ["A/bob"] }`:                             `has no user "bob"`,
		`trace { redact: ["*-Key"] }`:                               "header names",
		`trace { redact: "Cookie,Token" }`:                          "header names",
		`trace { redact: "Cookie:" }`:                               "header names",
		`trace { view: none }, trace: true`:                         `"view" would be ignored`,
		`trace { redact: a }, trace { view: none }`:                 `"redact" would be ignored`,
		`trace { sample: [{subject: a}] }`:                          "needs an account",
		`trace { sample: [{account: A, subject: "a..b"}] }`:         "needs a subject",
		`trace { sample: [{account: B, subject: a}] }`:              `there is no account "B"`,
		`trace { sample: [{account: A, subject: a, rate: 0}] }`:     "between 1 and 1000",
		`trace { sample: [{account: A, subject: a, rate: 1001}] }`:  "between 1 and 1000",
		`accounts { A { msg_trace { view: hidden } } }`:             "full, opaque or none",
		`accounts { A { msg_trace { view: none }, msg_trace: t } }`: `"view" would be ignored`,

		"trace { domain: " + strings.Repeat("d", 257) + " }":    "at most 256 bytes",
		"trace { redact: [" + strings.Repeat("a,", 257) + "] }": "the limit is 256",
	} {
		o, _, err := Parse("accounts { A { users: [{user: alice, password: p}] } }\n"+text, "t.conf")
		if err == nil {
			o.SetDefaults()
			err = o.Validate()
			if err == nil {
				err = &Errors{o.Unused()}
			}
		}
		if got := err.Error(); !strings.HasPrefix(got, "t.conf:2:") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want line 2 and %q", text, got, want)
		}
	}
}

// [I-57]
func TestExpectedFindings(t *testing.T) {
	const before = `trace { expected: [
		{account: SHOP, kind: stuck, stream: JOBS, consumer: night}
		{account: SHOP, kind: no_response, subject: "registry.>"}
		`
	o, _, err := Parse(before+"{kind: login}\n] }", "t.conf")
	if err != nil {
		t.Fatal(err)
	}
	o.SetDefaults()
	want := []ExpectedFinding{
		{Account: "SHOP", Kind: "stuck", Stream: "JOBS", Consumer: "night"},
		{Account: "SHOP", Kind: "no_response", Subject: "registry.>"},
		{Kind: "login"},
	}
	if err := o.Validate(); err != nil || !slices.Equal(o.MsgTrace.Expected, want) {
		t.Errorf("got %+v, %v; want %+v", o.MsgTrace.Expected, err, want)
	}
	for entry, want := range map[string]string{
		`{account: SHOP}`:                         "is one of given_up, removed,",
		`{account: SHOP, kind: stuk}`:             `and not "stuk"`,
		`{kind: unread, subject: "a..b"}`:         `the subject "a..b"`,
		`{kind: limit, straem: JOBS}`:             "straem",
		`{kind: limit, stream: [JOBS]}`:           "stream",
		`{kind: limit, stream: JOBS}`:             "needs an account",
		`{account: A, kind: limit, stream: "J*"}`: "no wildcards",
		`{account: A, kind: login}`:               "takes no account",
		`limit`:                                   "expected entry",
	} {
		_, _, err := Parse(before+entry+"\n] }", "t.conf")
		if err == nil || !strings.HasPrefix(err.Error(), "t.conf:4:") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want line 4 and %q", entry, err, want)
		}
	}
}

func TestMsgTraceOfEmbeddedOptionsIsValidated(t *testing.T) {
	for i, o := range []*Options{
		{MsgTrace: MsgTraceOpts{View: 3}},
		{MsgTrace: MsgTraceOpts{Domain: "a\r\n"}},
		{MsgTrace: MsgTraceOpts{Insiders: []string{""}}},
		{MsgTrace: MsgTraceOpts{Redact: []string{"a*b"}}},
		{MsgTrace: MsgTraceOpts{Sample: []TraceSample{{Account: GlobalAccount, Subject: "a", Rate: -1}}}},
		{MsgTrace: MsgTraceOpts{Expected: []ExpectedFinding{{Kind: "stuk"}}}},
		{Accounts: []*Account{{Name: "A", TraceView: 9}}},
	} {
		o.SetDefaults()
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), "trace") {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}

func TestAccountViewNeedsNoDestination(t *testing.T) {
	a := options(t, "accounts { HR { msg_trace { view: None } } }").account("HR")
	if a.TraceView != trace.ViewNone || a.TraceDest != "" || a.TraceSampling != 0 {
		t.Errorf("got %+v", a)
	}
}

func TestCloneCopiesMsgTrace(t *testing.T) {
	o := options(t, "trace { redact: a }")
	o.Clone().MsgTrace.Redact[0] = "b"
	if o.MsgTrace.Redact[0] != "a" {
		t.Error("the clone shares its list with the original")
	}
}
