package operator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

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

var placeholderPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\{\{[^}]+\}\}`) })

// expandPermissions expands the placeholders in all subjects of p. In an allow list, what yields no valid subject is
// left out; if that empties the list, everything is denied. In a deny list it is an error, and the user is refused,
// because leaving it out would widen the user's rights.
func (t *permissionTemplate) expandPermissions(p *jwt.Permissions) (jwt.Permissions, error) {
	out := jwt.Permissions{Resp: p.Resp}
	for _, pair := range []struct{ from, to *jwt.Permission }{{&p.Pub, &out.Pub}, {&p.Sub, &out.Sub}} {
		for _, s := range pair.from.Allow {
			filled, _, err := t.expand(s)
			if err != nil {
				return out, err
			}
			pair.to.Allow = append(pair.to.Allow, filled...)
		}
		for _, s := range pair.from.Deny {
			filled, isComplete, err := t.expand(s)
			if err != nil {
				return out, err
			}
			if !isComplete {
				return out, fmt.Errorf("template %q of a denied subject yields no valid subject", s)
			}
			pair.to.Deny = append(pair.to.Deny, filled...)
		}
		if len(pair.from.Allow) > 0 && len(pair.to.Allow) == 0 {
			pair.to.Deny = append(pair.to.Deny, ">")
		}
	}
	return out, nil
}

// expand returns the valid entries that one entry of a permission list expands to, one for each combination of values.
// A placeholder that occurs twice has the same value in both places. isComplete is false if a placeholder has no value,
// or if a value was left out.
func (t *permissionTemplate) expand(entry string) (list []string, isComplete bool, err error) {
	placeholders := placeholderPattern().FindAllString(entry, -1)
	if len(placeholders) == 0 {
		return []string{entry}, true, nil
	}
	slices.Sort(placeholders)
	isComplete = true
	combinations := [][]string{nil} // each has pairs of a placeholder and its value
	for _, p := range slices.Compact(placeholders) {
		all, err := t.placeholderValues(p)
		if err != nil {
			return nil, false, err
		}
		values := slices.DeleteFunc(slices.Clone(all), isUnfitValue)
		isComplete = isComplete && len(values) > 0 && len(values) == len(all)
		if len(values)*len(combinations) > maxExpandedSubjects {
			return nil, false, fmt.Errorf("template %q has more than %d values", entry, maxExpandedSubjects)
		}
		var longer [][]string
		for _, pairs := range combinations {
			for _, v := range values {
				longer = append(longer, append(slices.Clip(pairs), p, v))
			}
		}
		combinations = longer
	}
	for _, pairs := range combinations {
		filled, isValid := fillEntry(entry, pairs)
		if isValid {
			list = append(list, filled)
		}
		isComplete = isComplete && isValid
	}
	return list, isComplete, nil
}

// isUnfitValue reports whether a value would change the form of an entry, by adding a queue group or a placeholder.
// Wildcards in tags are fit: with them, whoever holds the signing key grants a role for all values.
func isUnfitValue(v string) bool {
	return strings.ContainsFunc(v, unicode.IsSpace) || placeholderPattern().MatchString(v)
}

// fillEntry replaces the placeholders in entry, and reports whether the subject and the queue name, if the entry has
// one, are then valid. pairs has each placeholder followed by its value.
func fillEntry(entry string, pairs []string) (filled string, isValid bool) {
	filled = placeholderPattern().ReplaceAllStringFunc(entry, func(p string) string { return pairs[slices.Index(pairs, p)+1] })
	// An empty value must not turn an entry for one queue group into an entry for all.
	want := len(strings.Fields(placeholderPattern().ReplaceAllString(entry, "x")))
	parts := strings.Fields(filled)
	isInvalid := func(s string) bool { return !subject.Valid(s) }
	return filled, len(parts) == want && want <= 2 && !slices.ContainsFunc(parts, isInvalid)
}

// placeholderValues returns the values that a placeholder, such as "{{tag(team)}}", stands for.
func (t *permissionTemplate) placeholderValues(placeholder string) ([]string, error) {
	call := strings.TrimSpace(placeholder[len("{{") : len(placeholder)-len("}}")])
	switch strings.ToLower(call) {
	case "name()":
		// Issuers copy the name from what the user has entered, so it must not stand for other users.
		if slices.ContainsFunc(strings.Split(t.user.Name, "."), func(token string) bool { return token == "*" || token == ">" }) {
			return nil, nil
		}
		return []string{t.user.Name}, nil
	case "subject()":
		return []string{t.user.Subject}, nil
	case "account-name()":
		return []string{t.account.Name}, nil
	case "account-subject()":
		return []string{accountOf(t.user)}, nil
	}
	function, rest, _ := strings.Cut(call, "(")
	key, isClosed := strings.CutSuffix(rest, ")")
	if isClosed {
		switch {
		case function == "tag":
			return tagValues(t.user.Tags, key), nil
		case function == "account-tag":
			return tagValues(t.account.Tags, key), nil
		case strings.EqualFold(function, "tag"), strings.EqualFold(function, "account-tag"):
			return nil, nil // nats-server admits the user, but finds no tag
		}
	}
	return nil, fmt.Errorf("template operation in %q is not defined", call)
}

// tagValues returns the values of all tags with the given key. A tag has the form key:value, with the key in lower
// case. Both parts may contain colons.
func tagValues(tags jwt.TagList, key string) []string {
	var list []string
	for _, t := range tags {
		if v, ok := strings.CutPrefix(t, strings.ToLower(key)+":"); ok {
			list = append(list, v)
		}
	}
	return list
}
