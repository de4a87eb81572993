package server_test

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/testkit/rawclient"
)

// The oracle computes the expected deliveries by plain comparison of subject tokens. It shares none of the server's
// optimizations, such as indexes and caches.

// matches reports whether a subject's tokens fit a pattern's.
func matches(subj, pattern string) bool {
	s, p := strings.Split(subj, "."), strings.Split(pattern, ".")
	for i, token := range p {
		switch {
		case token == ">":
			return len(s) > i
		case i >= len(s) || (token != "*" && token != s[i]):
			return false
		}
	}
	return len(s) == len(p)
}

// covers reports whether a pattern matches whatever another one does.
func covers(wide, narrow string) bool {
	w, n := strings.Split(wide, "."), strings.Split(narrow, ".")
	for i, token := range w {
		switch {
		case token == ">":
			return len(n) > i
		case i >= len(n) || n[i] == ">" || (token != "*" && token != n[i]):
			return false
		}
	}
	return len(w) == len(n)
}

func wild(pattern string) bool { return strings.ContainsAny(pattern, "*>") }

// entry is a rule about subscriptions; queue is empty for all.
type entry struct{ subject, queue string }

// rules are a user's permissions.
type rules struct {
	pubAllow, pubDeny []string
	subAllow, subDeny []entry
	responses         int // how many responses a message may get; 0 for none
}

// mayPublish ignores the permission to reply.
func (r *rules) mayPublish(subj string) bool {
	is := func(pattern string) bool { return matches(subj, pattern) }
	if (len(r.pubAllow) == 0 && r.responses > 0) || (len(r.pubAllow) > 0 && !slices.ContainsFunc(r.pubAllow, is)) {
		return false
	}
	return !slices.ContainsFunc(r.pubDeny, is)
}

// appliesToQueue reports whether a denial applies to a member of a queue group, or to a plain subscription.
func (e entry) appliesToQueue(queue string) bool {
	return e.queue == "" || (queue != "" && matches(queue, e.queue))
}

func (r *rules) maySubscribe(pattern, queue string) bool {
	for _, d := range r.subDeny {
		if d.appliesToQueue(queue) && covers(d.subject, pattern) { // [P-19]
			return false
		}
	}
	if len(r.subAllow) == 0 {
		return true
	}
	plain, named := false, false
	for _, a := range r.subAllow {
		switch {
		case !covers(a.subject, pattern):
		case a.queue == "":
			plain = true
		case queue != "" && matches(queue, a.queue):
			return true
		default:
			named = true
		}
	}
	return plain && (queue == "" || !named)
}

// mayReceive reports whether a message that matches a subscription may be delivered, that is, whether no deny rule
// matches its subject.
func (r *rules) mayReceive(subj, queue string) bool {
	return !slices.ContainsFunc(r.subDeny, func(d entry) bool { return d.appliesToQueue(queue) && matches(subj, d.subject) })
}

// mapping moves messages to another subject, token by token.
type mapping struct{ from, to string }

// apply returns where a message goes: "$1" is what the first wildcard stands for.
func (m mapping) apply(subj string) (string, bool) {
	if !matches(subj, m.from) {
		return "", false
	}
	to := m.to
	if i := slices.Index(strings.Split(m.from, "."), "*"); i >= 0 {
		to = strings.ReplaceAll(to, "$1", strings.Split(subj, ".")[i])
	}
	return to, true
}

// importRule is an import of one account from the other: local subjects are the
// exporter's with a prefix.
type importRule struct {
	subject string // of the exporter
	service bool
}

// Prefixes of the local subjects of imports.
const (
	streamPrefix  = "i."
	servicePrefix = "s."
)

// oracleSubscription is what a user wants.
type oracleSubscription struct {
	user                *user
	sid, pattern, queue string
}

// user is one user of one account, connected once.
type user struct {
	name, account string
	rules         rules
	replies       map[string]int // how often a subject may still be published to
	client        *rawclient.Client
}

// delivery is a message as its subscriber sees it.
type delivery struct{ user, sid, subject string }

// outcome is the expected result of a publish: all deliveries in plain, and exactly one from each queue group.
type outcome struct {
	plain  []delivery
	groups [][]delivery
}

// oracle is a configuration with its subscriptions.
type oracle struct {
	mappings map[string][]mapping // by account
	exports  []importRule
	imports  []importRule // of account Q from P
	users    []*user
	subs     []*oracleSubscription
}

// mapped applies the first mapping of an account that fits.
func (w *oracle) mapped(account, subj string) string {
	for _, m := range w.mappings[account] {
		if to, ok := m.apply(subj); ok {
			return to
		}
	}
	return subj
}

// deliver adds the deliveries that a message causes in an account to o. A message that arrived through a service import
// is not passed on through stream imports.
func (w *oracle) deliver(o *outcome, account, subj string, imported bool) {
	groups := make(map[string][]delivery)
	offer := func(s *oracleSubscription, shown string) {
		d := delivery{s.user.name, s.sid, shown}
		switch {
		case wild(s.pattern) && !s.user.rules.mayReceive(shown, s.queue):
		case s.queue == "":
			o.plain = append(o.plain, d)
		default:
			groups[s.queue] = append(groups[s.queue], d)
		}
	}
	for _, s := range w.subs {
		if s.user.account == account && matches(subj, s.pattern) {
			offer(s, subj)
		}
		for _, im := range w.imports {
			if account == "P" && s.user.account == "Q" && !im.service && !imported && matches(subj, im.subject) && matches(streamPrefix+subj, s.pattern) {
				offer(s, streamPrefix+subj)
			}
		}
	}
	for _, g := range groups {
		o.groups = append(o.groups, g)
	}
	for _, im := range w.imports {
		if remote, ok := strings.CutPrefix(subj, servicePrefix); account == "Q" && im.service && ok && matches(remote, im.subject) {
			w.deliver(o, "P", w.mapped("P", remote), true)
		}
	}
}

// fits reports whether what was received is what had to come.
func (o *outcome) fits(got []delivery) bool {
	rest := slices.Clone(got)
	for _, d := range o.plain {
		i := slices.Index(rest, d)
		if i < 0 {
			return false
		}
		rest = slices.Delete(rest, i, i+1)
	}
	return isOneOfEachGroup(o.groups, rest)
}

// isOneOfEachGroup reports whether rest consists of exactly one delivery from each queue group.
func isOneOfEachGroup(groups [][]delivery, rest []delivery) bool {
	if len(groups) == 0 {
		return len(rest) == 0
	}
	return slices.ContainsFunc(groups[0], func(d delivery) bool {
		i := slices.Index(rest, d)
		return i >= 0 && isOneOfEachGroup(groups[1:], slices.Delete(slices.Clone(rest), i, i+1))
	})
}
