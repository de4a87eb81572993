package operator

import (
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/nats-io/jwt/v2"
)

// permissionTemplate expands the placeholders, such as {{name()}}, in the permissions of a scoped signing key with the
// values of one user. [accounts.md 10]
type permissionTemplate struct {
	user    *jwt.UserClaims
	account *jwt.AccountClaims
}

// maxExpandedSubjects is the maximum number of subjects that one entry of a permission template may expand to. The
// number can grow quickly: a placeholder such as {{tag(team)}} can have many values, and each combination of values
// yields a subject.
const maxExpandedSubjects = 4096

var (
	placeholderPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\{\{([^{}]*)\}\}`) })
	// functionPattern matches the text inside a placeholder, such as "tag(team)".
	functionPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*([a-z-]+)\(\s*([^()]*?)\s*\)\s*$`) })
)

// expandPermissions expands the placeholders in all subjects of p. If a placeholder in an allowed subject has no value,
// the subject is dropped; if that empties the allow list, everything is denied. If a placeholder in a denied subject
// has no value, expandPermissions returns an error, and the user is refused.
func (t *permissionTemplate) expandPermissions(p *jwt.Permissions) (jwt.Permissions, error) {
	out := jwt.Permissions{Resp: p.Resp}
	for _, pair := range []struct{ from, to *jwt.Permission }{{&p.Pub, &out.Pub}, {&p.Sub, &out.Sub}} {
		for _, s := range pair.from.Allow {
			filled, err := t.expand(s)
			if err != nil {
				return out, err
			}
			pair.to.Allow = append(pair.to.Allow, filled...)
		}
		for _, s := range pair.from.Deny {
			filled, err := t.expand(s)
			if err != nil {
				return out, err
			}
			if len(filled) == 0 {
				return out, fmt.Errorf("template %q of a denied subject is not defined", s)
			}
			pair.to.Deny = append(pair.to.Deny, filled...)
		}
		if len(pair.from.Allow) > 0 && len(pair.to.Allow) == 0 {
			pair.to.Deny = append(pair.to.Deny, ">")
		}
	}
	return out, nil
}

// expand returns the subjects that one entry of a permission list expands to. It returns no subjects if a placeholder
// in the entry has no value. A value that contains a wildcard is an error, so that a user's name or tag cannot widen
// the user's permissions.
func (t *permissionTemplate) expand(entry string) ([]string, error) {
	at := placeholderPattern().FindStringSubmatchIndex(entry)
	if at == nil {
		return []string{entry}, nil
	}
	values, err := t.placeholderValues(entry[at[2]:at[3]])
	if err != nil {
		return nil, err
	}
	rest, err := t.expand(entry[at[1]:])
	if err != nil {
		return nil, err
	}
	if len(values)*len(rest) > maxExpandedSubjects {
		return nil, fmt.Errorf("template %q has more than %d values", entry, maxExpandedSubjects)
	}
	var list []string
	for _, v := range values {
		if v == "" || !subject.ValidLiteral(v) || strings.ContainsAny(v, " \t") {
			return nil, fmt.Errorf("template %q: value %q is not fit for a subject", entry, v)
		}
		for _, r := range rest {
			list = append(list, entry[:at[0]]+v+r)
		}
	}
	return list, nil
}

// placeholderValues returns the values that a placeholder stands for. The text argument is the part between the braces, such as
// "tag(team)".
func (t *permissionTemplate) placeholderValues(text string) ([]string, error) {
	f := functionPattern().FindStringSubmatch(strings.ToLower(text))
	if f == nil {
		return nil, fmt.Errorf("template operation in %q is not defined", text)
	}
	name, arg := f[1], f[2]
	switch {
	case name == "name" && arg == "":
		return singletonOrNil(t.user.Name), nil
	case name == "subject" && arg == "":
		return singletonOrNil(t.user.Subject), nil
	case name == "account-name" && arg == "":
		return singletonOrNil(t.account.Name), nil
	case name == "account-subject" && arg == "":
		return singletonOrNil(accountOf(t.user)), nil
	case name == "tag" && arg != "":
		return tagValues(t.user.Tags, arg), nil
	case name == "account-tag" && arg != "":
		return tagValues(t.account.Tags, arg), nil
	}
	return nil, fmt.Errorf("template operation in %q is not defined", text)
}

// singletonOrNil returns a list that contains only v, or nil if v is empty.
func singletonOrNil(v string) []string {
	if v == "" {
		return nil
	}
	return []string{v}
}

// tagValues returns the values of all tags with the given key. A tag has the form key:value.
func tagValues(tags jwt.TagList, key string) []string {
	var list []string
	for _, t := range tags {
		if k, v, ok := strings.Cut(t, ":"); ok && strings.EqualFold(k, key) {
			list = append(list, v)
		}
	}
	return list
}
