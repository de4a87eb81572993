package flows

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

func TestFoldSubject(t *testing.T) {
	for subj, want := range map[string]string{
		"orders.4711.paid":                      "orders.*.paid",
		"audit.login":                           "audit.login",
		"telemetry.dev-7.temp":                  "telemetry.*.temp",
		"api.v2.s3.upload":                      "api.v2.s3.upload",
		"job.deadbeef.added":                    "job.*.added",
		"job.QwErTyUiOpAsDfGhJkLzXc":            "job.*",
		"event.OrderCreatedEventHandler":        "event.OrderCreatedEventHandler",
		"mail.alice@example.sent":               "mail.*.sent",
		"straße.\x1b[m.\xff.\u202e":             "straße.*.*.*",
		"price.*":                               "price.*",
		"telemetry.>":                           "telemetry.>",
		"a.b.c.d.e.f.g.h.i.j.k.l.m.n":           "a.b.c.d.e.f.g.h.i.j.k.l.>",
		"$KV.users2.alice.password":             "$KV.users2.>",
		"$KV.tenant-4711.key":                   "$KV.*.>",
		"$O.files.M.c2VjcmV0":                   "$O.files.>",
		"$JS.hub.API.$KV.users.alice":           "$JS.hub.API.$KV.users.>",
		"$JS.API.DIRECT.GET.KV_u.$KV.u.alice":   "$JS.API.DIRECT.GET.KV_u.>",
		"$JS.API.CONSUMER.CREATE.S1.aBcD.alice": "$JS.API.CONSUMER.CREATE.S1.>",
		"$JS.API.STREAM.INFO.S1":                "$JS.API.STREAM.INFO.S1",
		"other.DIRECT.GET.KV_u.$KV.u.alice":     "other.DIRECT.GET.KV_u.$KV.u.>",
	} {
		if got := FoldSubject(subj); got != want {
			t.Errorf("FoldSubject(%q) = %q, want %q", subj, got, want)
		}
	}
}

func TestFoldName(t *testing.T) {
	for name, want := range map[string]string{
		"":                         "",
		"worker-1":                 "worker-1",
		"pricing-12":               "pricing-12",
		"NATS CLI Version 0.3.1":   "NATS CLI Version 0.3.1",
		"oauth2proxy-https":        "oauth2proxy-https",
		"worker-4711-eu":           "worker-*-eu",
		"sensor00042":              "sensor*",
		"checkout-7d9f8b6c5-x2k4q": "checkout-*",
		"agent-zxkwq":              "agent-*",
		"job:a3fbcd":               "job:*",
		"QwErTyUiOpAsDfGhJkLzXc":   "*",
		"cron@10.0.0.100":          "cron@10.0.0.*",
		"tab-0f8fad5b-d9cb-469f-abcd-70867728950e": "tab-*",
		strings.Repeat("name ", 20):                strings.Repeat("name ", 20)[:63] + "*",
	} {
		if got := FoldName(name); got != want {
			t.Errorf("FoldName(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestFoldConsumer(t *testing.T) {
	for name, want := range map[string][2]string{ // if durable, and if ephemeral
		"mail":                     {"mail", "mail"},
		"shard-4711":               {"shard-4711", "shard-*"},
		"xK3bQw9z":                 {"xK3bQw9z", "*"},
		"QwErTyUiOpAsDfGhJkLzXc_1": {"*", "*"},
	} {
		got := [2]string{string(AppendConsumer(nil, []byte(name), false)), string(AppendConsumer(nil, []byte(name), true))}
		if got != want {
			t.Errorf("%s folds to %q, want %q", name, got, want)
		}
	}
	for name, want := range map[string]bool{"xK3bQw9z": true, "Tr7mPa2c": true, "Billing2": false, "mailSend": false, "xK3bQw9": false} {
		if got := LooksMadeUp([]byte(name)); got != want {
			t.Errorf("LooksMadeUp(%q) = %v", name, got)
		}
	}
}

func FuzzFold(f *testing.F) {
	f.Add("orders.4711.paid")
	f.Add("$JS.API.DIRECT.GET.KV_u.$KV.u.key")
	f.Add(strings.Repeat(strings.Repeat("x", maxWordBytes)+".", 5) + "end")
	f.Fuzz(func(t *testing.T, text string) {
		pattern := FoldSubject(text)
		if len(pattern) > MaxPatternBytes || !subject.Valid(pattern) || !utf8.ValidString(pattern) {
			t.Fatalf("%q folds to the invalid pattern %q", text, pattern)
		}
		if subject.ValidLiteral(text) && !subject.Matches(text, pattern) {
			t.Fatalf("%q does not match its pattern %q", text, pattern)
		}
		if name := FoldName(text); len(name) > maxNameBytes || !utf8.ValidString(name) {
			t.Fatalf("%q folds to the invalid name %q", text, name)
		}
	})
}
