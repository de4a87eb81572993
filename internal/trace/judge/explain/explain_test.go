package explain_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const config = `
accounts {
  A {
    mappings: { half: [ {destination: one, weight: 30%}, {destination: two, weight: 30%} ], "in.*": "out.$1" }
    imports: [ { service: { account: B, subject: "b.*" }, to: "a.*" }, { service: { account: B, subject: "old.b" } } ]
    exports: [ { stream: "news.*.*" } ]
    users: [ { user: a, password: p }, { user: q, password: p, permissions: { subscribe: { allow: "out.> workers", deny: "out.x" } } },
      { user: mute, password: p, permissions: { publish: { deny: "plain" }, subscribe: { deny: ">" } } } ]
  }
  B {
    mappings: { "b.*": "c.$1" }
    exports: [ { service: "b.*" }, { service: "old.b" }, { service: "c.*" } ]
    imports: [ { service: { account: C, subject: "far.*" }, to: "c.*" }, { stream: { account: A, subject: "news.*.*" }, to: "got.$2.$1" } ]
  }
  C { exports: [ { service: "far.*" } ], users: [ { user: c, password: p } ] }
}
`

func load(t *testing.T) *conf.Options {
	t.Helper()
	return loadText(t, config)
}

func loadText(t *testing.T, config string) *conf.Options {
	t.Helper()
	file := filepath.Join(t.TempDir(), "x.conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	o, _, err := conf.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// summarizeAnswer summarizes an explanation: verdict, rule, receivers.
func summarizeAnswer(a *explain.Answer) string {
	text := []string{string(a.Verdict)}
	if a.Rule != "" {
		text = append(text, string(a.Rule))
	}
	for _, r := range a.Receivers {
		text = append(text, fmt.Sprintf("%s:%s:%s", r.Account, r.Who, r.Subject))
	}
	return strings.Join(text, " ")
}

// Without a running server, the potential receivers of a message are derived from the configuration. The explanation
// follows weighted mappings, chains of service imports, and stream imports.
func TestConfiguration(t *testing.T) {
	w := explain.New(load(t), nil, nil)
	for subject, want := range map[string]string{
		"plain":    "delivered if subscribed A:user a:plain",
		"half":     "delivered if subscribed A:user a:one A:user a:two A:user a:half",
		"in.1":     "delivered if subscribed A:user a:out.1 A:user q:out.1",
		"in.x":     "delivered if subscribed A:user a:out.x",
		"a.1":      "delivered if subscribed C:user c:far.1 A:user a:a.1",
		"news.1.2": "delivered if subscribed A:user a:news.1.2",
	} {
		a, err := w.Ask(explain.Question{Subject: subject, User: "a"})
		if err != nil {
			t.Fatal(err)
		}
		if got := summarizeAnswer(a); got != want {
			t.Errorf("%s: %s, want %s", subject, got, want)
		}
	}
	a, err := w.Ask(explain.Question{Subject: "news.1.2", User: "a"})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(a.Steps, func(s explain.Step) bool { return strings.Contains(s.Text, `"got.2.1"`) && s.At != "" }) {
		t.Errorf("the stream's importer is not told of: %v", a.Steps)
	}
}

// An account that imports neighboring subjects, but not the message's, gets a note.
func TestMissedStreamImport(t *testing.T) {
	w := explain.New(load(t), nil, nil)
	for subject, want := range map[string]string{
		"news.1.2.3": `account B does not get it: it imports "news.*.*" from A, but not "news.1.2.3"`,
		"news.1.2":   "",
		"plain":      "",
	} {
		a, err := w.Ask(explain.Question{Subject: subject, User: "a"})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, note := range a.Notes {
			got += note.Text
		}
		if got != want {
			t.Errorf("%s: the notes are %q, want %q", subject, got, want)
		}
	}
}

// fakeInterest stands in for the subscriptions of a running server.
type fakeInterest map[string]explain.Receiver // by "account subject"

func (f fakeInterest) Deliver(m explain.Message) (d explain.Delivery) {
	if m.Subject == "leaderless.new" {
		d.Stream = explain.ClusteredStream{Name: "LEADERLESS", Stores: true}
	}
	r, ok := f[m.Account+" "+m.Subject]
	r.SeenSubject = m.Subject
	if r.Refused != "" {
		r.Rule = explain.ByPermission
	}
	switch {
	case r.IsLink:
		d.Links = append(d.Links, explain.Link{End: new(explain.LinkEnd), Server: "far", Receiver: r, HasInterest: true})
	case ok:
		d.Receivers = append(d.Receivers, r)
	}
	return d
}

func (fakeInterest) LinkEnds(string) []*explain.LinkEnd { return nil }

func (fakeInterest) ConnectedUser(_, _ string) *explain.ConnectedUser { return nil }

func (f fakeInterest) SubscribedSubjects(account string) (list []string) {
	for k := range f {
		if name, subject, _ := strings.Cut(k, " "); name == account {
			list = append(list, subject)
		}
	}
	return list
}

// On a running server, the receivers are the actual subscribers.
func TestRunningServer(t *testing.T) {
	w := explain.New(load(t), nil, fakeInterest{
		"A plain": {Account: "A", Who: "x", Subject: "plain"}, "C far.1": {Account: "C", Who: "y", Subject: "far.*"},
		"A shy": {Account: "A", Who: "x", Subject: "shy", Refused: "denied"},
	})
	for subject, want := range map[string]string{
		"plain": "delivered A:x:plain", "a.1": "delivered C:y:far.*", "a.2": "not delivered no interest",
		"plane": "not delivered no interest", "shy": "not delivered permission A:x:shy",
	} {
		a, err := w.Ask(explain.Question{Subject: subject, Account: "A"})
		if err != nil {
			t.Fatal(err)
		}
		if got := summarizeAnswer(a); got != want {
			t.Errorf("%s: %s, want %s", subject, got, want)
		}
		if near := fmt.Sprint(a.Nearest); subject == "plane" && near != "[plain]" {
			t.Errorf("nearest to %s: %s", subject, near)
		}
	}
}

// If a subscriber may not receive the message, the explanation names the permission that forbids it. Similar subjects
// are suggested only if the user may publish to them.
func TestUserPermissionsInExplanation(t *testing.T) {
	w := explain.New(load(t), nil, fakeInterest{
		"A plain": {Account: "A", Who: "x", Subject: "plain"},
		"A out.x": {Account: "A", Who: "client", User: "q", Queue: "workers", Refused: explain.MayNotReceive, Rule: explain.ByPermission},
		"A other": {Account: "A", Who: "client", User: "q", Refused: explain.MayNotReceive, Rule: explain.ByPermission},
	})
	for subject, want := range map[string]string{
		"out.x": `client subscribes to it, but its user may not receive this subject: denied by "out.x"`,
		"other": `client subscribes to it, but its user may not receive this subject: only "out.> workers"`,
	} {
		a, err := w.Ask(explain.Question{Subject: subject, User: "a"})
		if err != nil {
			t.Fatal(err)
		}
		if a.Because.Text != want || !strings.Contains(a.Because.At, "x.conf:7:") {
			t.Errorf("%s: %q at %q, want %q", subject, a.Because.Text, a.Because.At, want)
		}
	}
	for user, want := range map[string]string{"a": "[plain]", "mute": "[]"} {
		a, err := w.Ask(explain.Question{Subject: "plane", User: user})
		if err != nil {
			t.Fatal(err)
		}
		if near := fmt.Sprint(a.Nearest); near != want {
			t.Errorf("nearest to plane for %s: %s, want %s", user, near, want)
		}
	}
}

func TestStreamWithoutLeader(t *testing.T) {
	a, err := explain.New(new(conf.Options), nil, fakeInterest{}).Ask(explain.Question{Subject: "leaderless.new", Account: conf.GlobalAccount})
	if err != nil || a.Verdict != explain.NotDelivered || a.Rule != explain.ByLeader || a.Because.Text != `stream "LEADERLESS" has its subject, but no leader` {
		t.Errorf("got %+v, %v", a, err)
	}
}

// A stream whose leader is on a server that cannot be asked is named, although the only local subscription is that of a
// route.
func TestStreamOnAnotherServer(t *testing.T) {
	interest := fakeInterest{"$G leaderless.new": {Who: "Router 3", IsLink: true}}
	a, err := explain.New(new(conf.Options), nil, interest).Ask(explain.Question{Subject: "leaderless.new", Account: conf.GlobalAccount})
	if err != nil || len(a.Steps) != 1 || !strings.Contains(a.Steps[0].Text, `stream "LEADERLESS"`) {
		t.Errorf("got %+v, %v", a, err)
	}
}

// A user of the system account does not lock other clients out of the global account.
func TestClientsWithoutCredentialsMayReceive(t *testing.T) {
	const systemUser = `accounts { $SYS { users: [ { user: admin, password: p } ] } }`
	for config, want := range map[string]explain.Verdict{
		"":         explain.IfSubscribed,
		systemUser: explain.IfSubscribed,
		`accounts { A { users: [ { user: a, password: p } ] } }`: explain.NotDelivered,
		systemUser + "\nauthorization { timeout: 1 }":            explain.NotDelivered,
	} {
		a, err := explain.New(loadText(t, config), nil, nil).Ask(explain.Question{Subject: "x", Account: conf.GlobalAccount})
		if err != nil || a.Verdict != want {
			t.Errorf("%q: got %+v, %v; want %s", config, a, err, want)
		}
	}
}

// The record of a dropped message has the subject after the mapping, which must not be mapped again.
func TestMappedSubject(t *testing.T) {
	a, err := explain.New(load(t), nil, nil).Ask(explain.Question{Subject: "in.x", User: "a", Mapped: true})
	if want := "delivered if subscribed A:user a:in.x"; err != nil || summarizeAnswer(a) != want {
		t.Errorf("got %+v, %v; want %s", a, err, want)
	}
}

// Clients and other servers choose parts of the text, which must not reach a terminal as control codes.
func TestTextIsEscaped(t *testing.T) {
	a := &explain.Answer{Verdict: explain.Delivered, Receivers: []explain.Receiver{{Who: "a\x1b[2J\nb", Subject: "\xff"}}}
	var b strings.Builder
	if _, err := a.WriteTo(&b); err != nil || !strings.Contains(b.String(), `a\x1b[2J\nb of account , \xff`) {
		t.Errorf("got %q, %v", b.String(), err)
	}
}

// [I-1]
func TestRemedies(t *testing.T) {
	w := explain.New(loadText(t, `max_payload: 100
		accounts {
			A { users: [ { user: a, password: p, permissions: { publish: { deny: secret }, subscribe: open } } ] }
			B { users: [ { user: b, password: p, permissions: { subscribe: open } } ], exports: [ { service: svc } ] }
		}
		leafnodes { remotes: [ { url: "nats://127.0.0.1:1", account: B, deny_exports: "local.>" } ] }`), nil, nil)
	for q, want := range map[explain.Question]string{
		{User: "a", Subject: "open"}:            "",
		{User: "a", Subject: "open", Size: 101}: "Send a smaller message, or raise max_payload of the server to at least 101.",
		{User: "a", Subject: "secret"}:          `In the publish permissions of user a, remove or narrow "secret" in the deny list.`,
		{User: "a", Subject: "other"}:           drops.SubscriptionDenied.Remedy(),
		{User: "a", Subject: "svc"}:             "Import the service",
		{User: "a", Subject: "$NRG.x"}:          "Publish to another subject.",
		{User: "b", Subject: "local.x"}:         drops.Remedy(drops.PublishDenied.String(), &drops.Record{To: &drops.Party{Kind: "Leafnode"}}),
	} {
		a, err := w.Ask(q)
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		a.WriteTo(&text)
		if _, got, _ := strings.Cut(text.String(), "  remedy: "); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("want the remedy %q in:\n%s", want, &text)
		}
	}
}

// A link that is down is only a possibility: a likely misspelling ranks above it, and a delivery needs no remedy.
// [I-24]
func TestOutageRanksLast(t *testing.T) {
	w := explain.New(load(t), nil, fakeInterest{
		"A plain": {Account: "A", Who: "x", Subject: "plain"}, "C far.v2": {Account: "C", Who: "y", Subject: "far.v2"},
	})
	const possibility = "If the subscriber is behind that link, start it."
	for subject, want := range map[string]struct{ remedy, cause string }{
		"plain":   {},
		"a.v2":    {},
		"plaim":   {remedy: "Check the spelling"},
		"plian":   {remedy: "Check the spelling"},
		"a.v1":    {"subscribe to the imported subject", `account C as "far.v1", and the nearest subjects there are: far.v2`},
		"a.xy":    {possibility, "has no route"},
		"nothing": {possibility, "has no route"},
	} {
		a, err := w.Ask(explain.Question{Subject: subject, Account: "A"})
		if err != nil {
			t.Fatal(err)
		}
		a.NoteOutages([]explain.Outage{{Server: "n1", Text: "has no route", Remedy: "start it", IsConfigured: true}})
		var cause string
		if a.LikelyCause != nil {
			cause = a.LikelyCause.Text
		}
		has := func(text, part string) bool { return strings.Contains(text, part) && (text == "") == (part == "") }
		if !has(a.Remedy, want.remedy) || !has(cause, want.cause) {
			t.Errorf("%s: remedy %q for %q, want %q", subject, a.Remedy, cause, want)
		}
	}
}
