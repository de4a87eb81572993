package access

import (
	"fmt"
	"strings"
	"testing"
)

func compile(t testing.TB, r Rules) *Permissions {
	t.Helper()
	p, err := NewPermissions(r)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// A missing or empty publish allow list allows every subject, and deny takes precedence over allow. A response
// permission without an allow list allows no subject other than responses. [P-19]
func TestPublishPermissions(t *testing.T) {
	responses := &Responses{}
	for _, row := range []struct {
		rules   Rules
		allowed string
		refused string
	}{
		{Rules{}, "a a.b x", ""},
		{Rules{PublishAllow: []string{}}, "a a.b", ""},
		{Rules{PublishAllow: []string{"p.>", "q.*"}, PublishDeny: []string{"p.no.>"}}, "p.a p.no q.x", "x p.no.a p q.x.y q"},
		{Rules{PublishDeny: []string{">"}}, "", "a a.b"},
		{Rules{PublishDeny: []string{"a.*"}}, "a a.b.c b", "a.b"},
		{Rules{Responses: responses}, "", "a rep.1"},
		{Rules{Responses: responses, PublishDeny: []string{"no"}}, "", "a no"},
		{Rules{Responses: responses, PublishAllow: []string{"a"}}, "a", "b"},
	} {
		p := compile(t, row.rules)
		for _, s := range strings.Fields(row.allowed) {
			if !p.MayPublish([]byte(s)) {
				t.Errorf("%+v: %s is refused", row.rules, s)
			}
		}
		for _, s := range strings.Fields(row.refused) {
			if p.MayPublish([]byte(s)) {
				t.Errorf("%+v: %s is allowed", row.rules, s)
			}
		}
	}
}

// Subscribe permissions apply to both plain and queue subscriptions. A wildcard subscription must be a subset of an
// allow entry, and of no deny entry. [P-19]
func TestSubscribePermissions(t *testing.T) {
	list := func(s string) []string {
		if s == "" {
			return nil
		}
		return strings.Split(s, ",")
	}
	for _, row := range []struct{ allow, deny, fine, refused string }{
		{"", "", "> a,a q", ""},
		{"s.>", "", "s.a,s.*,s.>,s.a q", ">,a,*.a,s"},
		{"s.*", "", "s.a,s.*", "s.>,s.a.b"},
		{"", "a.*", "a.b.c,a.>,>,*.*,*.b", "a.b,a.*"},
		{"s.>", "s.no", "s.a,s.*,s.>", "s.no,s.no q"},
		{"qs q1,qs v1.*", "", "qs q1,qs v1.5", "qs,qs q2,qs v1,qs v1.5.6"},
		{"both,both g", "", "both,both g", "both h,other"},
		{"plain", "", "plain,plain q,plain any.name", "other q"},
		{"", "s.x qd", "s.x,s.x ok,s.y qd", "s.x qd"},
		{"", "s.x v1.>", "s.x,s.x v1", "s.x v1.5"},
		{">", ">", "", "a,a.b"},
		{"", "", "a q", "a _sys_"},
	} {
		p := compile(t, Rules{SubscribeAllow: list(row.allow), SubscribeDeny: list(row.deny)})
		for _, s := range list(row.fine) {
			subj, queue, _ := strings.Cut(s, " ")
			if err := p.CheckSubscription([]byte(subj), []byte(queue)); err != nil {
				t.Errorf("allow %q deny %q: %q: %v", row.allow, row.deny, s, err)
			}
		}
		for _, s := range list(row.refused) {
			subj, queue, _ := strings.Cut(s, " ")
			err := p.CheckSubscription([]byte(subj), []byte(queue))
			want := fmt.Sprintf("Permissions Violation for Subscription to %q", subj)
			if queue != "" {
				want += fmt.Sprintf(" using queue %q", queue)
			}
			if err == nil || err.Error() != want {
				t.Errorf("allow %q deny %q: %q: %v", row.allow, row.deny, s, err)
			}
		}
	}
}

// The queue group name that is reserved for servers is refused even for users without any permission rules. [client.md
// 5]
func TestSysQueueIsRefused(t *testing.T) {
	var anything *Permissions
	if err := anything.CheckSubscription([]byte("a"), []byte("_sys_")); err == nil ||
		err.Error() != `Permissions Violation for Subscription to "a" using queue "_sys_"` {
		t.Errorf("got %v", err)
	}
}

// Rules with an invalid subject or queue name are refused, with the same texts as the configuration's errors.
func TestBadPermissions(t *testing.T) {
	for want, r := range map[string]Rules{
		`subject "a..b" is not a valid subject`:  {PublishAllow: []string{"a..b"}},
		`subject ".a" is not a valid subject`:    {PublishDeny: []string{".a"}},
		`subject "a q r" is not a valid subject`: {SubscribeAllow: []string{"a q r"}},
		`subject "" is not a valid subject`:      {SubscribeDeny: []string{""}},
		`queue "q..r" is not a valid queue`:      {SubscribeDeny: []string{"a q..r"}},
	} {
		if _, err := NewPermissions(r); err == nil || err.Error() != want {
			t.Errorf("%+v: %v, want %s", r, err, want)
		}
	}
}
