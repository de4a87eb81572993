package access

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Scope is the set of subjects to which the sender of a message may publish, in the account that the message has
// reached. It is immutable. A nil *Scope has all subjects, and one without Allow has none.
type Scope struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

var allSubjects = []string{">"}

// PublishScope returns the subjects that the allow and deny lists permit publishing to. Each subject in ignored takes
// one entry off the deny list, so a user's own rule of the same text stays.
func (p *Permissions) PublishScope(ignored ...string) *Scope {
	if p == nil {
		return nil
	}
	s := &Scope{Allow: p.rules.PublishAllow, Deny: slices.Clone(p.rules.PublishDeny)}
	for _, rule := range ignored {
		if i := slices.Index(s.Deny, rule); i >= 0 {
			s.Deny = slices.Delete(s.Deny, i, i+1)
		}
	}
	if len(s.Allow) > 0 || p.responsesOnly {
		return s
	}
	if len(s.Deny) == 0 {
		return nil
	}
	s.Allow = allSubjects
	return s
}

// Covers reports whether s has every subject that pattern matches.
func (s *Scope) Covers(pattern string) bool {
	if s == nil {
		return true
	}
	return subject.Valid(pattern) && !s.Denies(pattern) && s.allows(pattern)
}

// Denies reports whether the deny list of s has a subject that pattern matches.
func (s *Scope) Denies(pattern string) bool {
	return s != nil && slices.ContainsFunc(s.Deny, func(denied string) bool { return subject.Overlaps(pattern, denied) })
}

// allows reports whether the entries of s.Allow together cover pattern, as "a.*" and "a.*.>" cover "a.>".
func (s *Scope) allows(pattern string) bool {
	if slices.ContainsFunc(s.Allow, func(allowed string) bool { return subject.IsSubset(pattern, allowed) }) {
		return true
	}
	isOpenEnded := pattern == ">" || strings.HasSuffix(pattern, ".>")
	isLonger := func(allowed string) bool { return subject.TokenCount(allowed) > subject.TokenCount(pattern) }
	if !isOpenEnded || !slices.ContainsFunc(s.Allow, isLonger) {
		return false
	}
	shortest := pattern[:len(pattern)-1] + "*"
	return s.allows(shortest) && s.allows(shortest+".>")
}

// Intersect returns the subjects that are in both s and o.
func (s *Scope) Intersect(o *Scope) *Scope {
	switch {
	case s == nil:
		return o
	case o == nil:
		return s
	}
	both := &Scope{Deny: slices.Concat(s.Deny, o.Deny)}
	for _, allowed := range o.Allow {
		both.Allow = append(both.Allow, translate(s.Allow, allowed, nil)...)
	}
	return both
}

// Import returns the subjects of s that match source, as t renames them. t is nil if it renames nothing, and otherwise
// has an inverse.
func (s *Scope) Import(source string, t *subject.Transform) *Scope {
	if s == nil {
		s = &Scope{Allow: allSubjects}
	}
	return &Scope{Allow: translate(s.Allow, source, t), Deny: translate(s.Deny, source, t)}
}

// Map returns the scope of a message after the mapping t. What was denied stays denied under both names. A mapping
// without an inverse leaves s as it is, because its results are no set of patterns.
func (s *Scope) Map(t *subject.Transform) *Scope {
	if s == nil || t == nil {
		return s
	}
	if _, err := t.Inverse(); err != nil {
		return s
	}
	mapped := s.Import(t.Source(), t)
	mapped.Deny = append(mapped.Deny, s.Deny...)
	if slices.Equal(s.Allow, allSubjects) {
		mapped.Allow = allSubjects
	}
	return mapped
}

// translate returns the parts of the patterns in list that match source, renamed by t unless that is nil.
func translate(list []string, source string, t *subject.Transform) (result []string) {
	for _, pattern := range list {
		common, ok := subject.Intersect(pattern, source)
		if ok && t != nil {
			common, ok = t.Apply(common)
		}
		if ok {
			result = append(result, common)
		}
	}
	return result
}

// Encode returns s, which is not nil, as text of at most maxBytes. If all of s does not fit, the text has only the
// subjects that begin like subj, with as few common tokens as will do.
func (s *Scope) Encode(subj string, maxBytes int) string {
	for end := 0; ; {
		text := strings.Join(s.Allow, " ") + "\n" + strings.Join(s.Deny, " ")
		if len(text) <= maxBytes {
			return text
		}
		dot := strings.IndexByte(subj[end:], '.')
		if dot < 0 || !subject.ValidLiteral(subj[:end+dot]) {
			return "\n"
		}
		end += dot + 1
		s = s.Import(subj[:end]+">", nil)
	}
}

// DecodeScope is the inverse of Scope.Encode. It returns nil for "", and no subjects for an invalid text.
func DecodeScope(text string) *Scope {
	if text == "" {
		return nil
	}
	allow, deny, _ := strings.Cut(text, "\n")
	s := &Scope{Allow: strings.Fields(allow), Deny: strings.Fields(deny)}
	isInvalid := func(pattern string) bool { return !subject.Valid(pattern) }
	if slices.ContainsFunc(s.Allow, isInvalid) || slices.ContainsFunc(s.Deny, isInvalid) {
		return new(Scope)
	}
	return s
}
