package server_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// generator generates random configurations. Its subjects have so few different tokens that rules often overlap.
type generator struct{ *rand.Rand }

func (m generator) one(words ...string) string { return words[m.IntN(len(words))] }

// chance returns true with the given probability in percent.
func (m generator) chance(percent int) bool { return m.IntN(100) < percent }

// base draws a subject without prefix.
func (m generator) base(wildcards bool) string {
	tokens := []string{"a", "b"}
	if wildcards {
		tokens = append(tokens, "*")
	}
	s := m.one(tokens...)
	if m.chance(60) {
		if wildcards && m.chance(30) {
			return s + ".>"
		}
		s += "." + m.one(tokens...)
	}
	return s
}

// subject returns a random subject. In the importing account, it often has the prefix of an import.
func (m generator) subject(account string, wildcards bool) string {
	switch {
	case wildcards && m.chance(10):
		return ">"
	case m.chance(15):
		return "r." + m.one("a", "b")
	case account == "Q" && m.chance(40):
		return streamPrefix + m.base(wildcards)
	case account == "Q" && m.chance(40):
		return servicePrefix + m.base(wildcards)
	}
	return m.base(wildcards)
}

// list draws up to n different subjects.
func (m generator) list(n int, draw func() string) (list []string) {
	for range m.IntN(n + 1) {
		if s := draw(); !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

func (m generator) rules(account string) (r rules) {
	draw := func() string { return m.subject(account, true) }
	entries := func() (list []entry) {
		for _, s := range m.list(3, draw) {
			e := entry{subject: s}
			if m.chance(30) {
				e.queue = m.one("q", "v.1", "v.*", "*")
			}
			list = append(list, e)
		}
		return list
	}
	if m.chance(40) {
		r.pubAllow = m.list(4, draw)
	}
	if m.chance(40) {
		r.pubDeny = m.list(2, draw)
	}
	if m.chance(30) {
		r.subAllow = entries()
	}
	if m.chance(50) {
		r.subDeny = entries()
	}
	if m.chance(25) {
		r.responses = 1 + m.IntN(2)
	}
	return r
}

// world draws a configuration.
func (m generator) world() *oracle {
	w := &oracle{mappings: make(map[string][]mapping)}
	for _, account := range []string{"P", "Q"} {
		for _, from := range m.list(2, func() string { return m.subject(account, false) }) {
			if i := strings.LastIndex(from, "."); i >= 0 && m.chance(50) {
				from = from[:i] + ".*"
			}
			to := m.subject(account, false) + m.one("", ".m")
			if wild(from) {
				to += ".$1"
			}
			w.mappings[account] = append(w.mappings[account], mapping{from, to})
		}
		for _, name := range []string{"1", "2"} {
			w.users = append(w.users, &user{
				name: strings.ToLower(account) + name, account: account, rules: m.rules(account), replies: make(map[string]int),
			})
		}
	}
	w.mappings["P"] = distinct(w.mappings["P"])
	w.mappings["Q"] = distinct(w.mappings["Q"])
	for _, service := range []bool{false, true} {
		for _, s := range m.list(3, func() string { return m.base(true) }) {
			w.exports = append(w.exports, importRule{s, service})
		}
		for _, s := range m.list(3, func() string { return m.base(true) }) {
			if slices.ContainsFunc(w.exports, func(e importRule) bool { return e.service == service && covers(e.subject, s) }) {
				w.imports = append(w.imports, importRule{s, service})
			}
		}
	}
	return w
}

// distinct keeps the first mapping of each source.
func distinct(list []mapping) (kept []mapping) {
	for _, m := range list {
		if !slices.ContainsFunc(kept, func(k mapping) bool { return k.from == m.from }) {
			kept = append(kept, m)
		}
	}
	return kept
}

// config writes the configuration down.
func (w *oracle) config() string {
	var b strings.Builder
	b.WriteString("accounts {\n")
	for _, account := range []string{"P", "Q"} {
		fmt.Fprintf(&b, "  %s {\n    users: [\n", account)
		for _, u := range w.users {
			if u.account == account {
				fmt.Fprintf(&b, "      {user: %s, password: pw, permissions: {%s}}\n", u.name, u.rules.config())
			}
		}
		b.WriteString("    ]\n    mappings {\n")
		for _, m := range w.mappings[account] {
			fmt.Fprintf(&b, "      %q: %q\n", m.from, m.to)
		}
		b.WriteString("    }\n")
		if account == "P" {
			b.WriteString("    exports: [\n")
			for _, e := range w.exports {
				fmt.Fprintf(&b, "      {%s: %q}\n", e.kind(), e.subject)
			}
		} else {
			b.WriteString("    imports: [\n")
			for _, im := range w.imports {
				local := fmt.Sprintf("prefix: %q", strings.TrimSuffix(streamPrefix, "."))
				if im.service {
					local = fmt.Sprintf("to: %q", servicePrefix+im.subject)
				}
				fmt.Fprintf(&b, "      {%s: {account: P, subject: %q}, %s}\n", im.kind(), im.subject, local)
			}
		}
		b.WriteString("    ]\n  }\n")
	}
	b.WriteString("}\n")
	return b.String()
}

func (i importRule) kind() string {
	if i.service {
		return "service"
	}
	return "stream"
}

// config writes permissions down.
func (r *rules) config() string {
	text := func(list []entry) (words []string) {
		for _, e := range list {
			words = append(words, strings.TrimSpace(e.subject+" "+e.queue))
		}
		return words
	}
	quoted := func(list []string) string {
		words := make([]string, len(list))
		for i, s := range list {
			words[i] = fmt.Sprintf("%q", s)
		}
		return "[" + strings.Join(words, ", ") + "]"
	}
	s := fmt.Sprintf("publish: {allow: %s, deny: %s}, subscribe: {allow: %s, deny: %s}",
		quoted(r.pubAllow), quoted(r.pubDeny), quoted(text(r.subAllow)), quoted(text(r.subDeny)))
	if r.responses > 0 {
		s += fmt.Sprintf(", allow_responses: {max: %d}", r.responses)
	}
	return s
}
