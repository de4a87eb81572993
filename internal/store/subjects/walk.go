package subjects

import (
	"bytes"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// seekCost is what a search in the order costs, in units of one visited subject.
const seekCost = 8

// walk finds the subjects that match one filter, in the order of their names. At a subject that does not match, it
// computes the lowest name that still could, and continues there. It thus visits the matches, and about two subjects
// for each distinct token at a wildcard that has literal tokens after it.
//
// A walk keeps its place as a name, so the table may change between two calls of advance.
type walk struct {
	pattern string
	from    []byte // all lower names have been dealt with
}

// advance calls yield for the next matching subjects, until the walk has ended or its cost has reached budget.
func (w *walk) advance(t *Table, budget int, yield func(ID)) (cost int, done bool) {
	o := &t.order
	for at := t.seek(w.from, 0); at.leaf < len(o.leaves); {
		id := o.leaves[at.leaf].keys[at.index].id()
		name := t.Name(id)
		if bytes.Compare(name, w.from) < 0 {
			at = t.seek(w.from, at.leaf)
			cost += seekCost
			continue
		}
		if cost >= budget {
			w.from = append(w.from[:0], name...)
			return cost, false
		}
		cost++
		if subject.Matches(name, w.pattern) {
			yield(id)
		} else if !w.skipFrom(name) {
			break
		}
		at = o.wrap(position{at.leaf, at.index + 1})
	}
	return cost, true
}

// skipFrom raises w.from past the names that fail to match for the same reason as name. It returns false if no higher
// name can match.
func (w *walk) skipFrom(name []byte) bool {
	matched := 0 // length of the tokens of name that match, with their separators
	for pattern := w.pattern; pattern != ">"; {
		rest := name[matched:]
		if pattern == "*" || strings.HasPrefix(pattern, "*.") {
			tokenBytes := bytes.IndexByte(rest, subject.Separator) + 1
			if tokenBytes == 0 {
				return true // name is too short, but the next name may extend it
			}
			matched += tokenBytes
			if pattern == "*" {
				return w.skipPrefix(name[:matched])
			}
			pattern = pattern[len("*."):]
			continue
		}
		literal := literalPrefix(pattern)
		switch {
		case len(literal) < len(pattern) && subject.HasPrefix(rest, literal):
			matched, pattern = matched+len(literal), pattern[len(literal):]
		case string(rest) < literal:
			w.from = append(append(w.from[:0], name[:matched]...), literal...)
			return true
		default:
			return w.skipPrefix(name[:matched])
		}
	}
	return true
}

// skipPrefix raises w.from past all names that begin with prefix, which is empty or ends in a separator. It returns
// false if no name is higher.
func (w *walk) skipPrefix(prefix []byte) bool {
	if len(prefix) == 0 {
		return false
	}
	w.from = append(w.from[:0], prefix...)
	w.from[len(prefix)-1]++
	return true
}

// literalPrefix returns the part of a filter before its first wildcard.
func literalPrefix(pattern string) string {
	for at := 0; ; {
		token, _, more := strings.Cut(pattern[at:], ".")
		if token == "*" || (token == ">" && !more) {
			return pattern[:at]
		}
		if !more {
			return pattern
		}
		at += len(token) + 1
	}
}

// isCoveredBy reports whether a filter of the form "prefix.>" matches every subject of a table that is not empty. That
// is how clients ask for a whole bucket, and it takes only a look at the lowest and the highest name.
func (t *Table) isCoveredBy(pattern string) bool {
	prefix, leaves := literalPrefix(pattern), t.order.leaves
	if pattern[len(prefix):] != ">" || len(leaves) == 0 || t.hasEmptyToken {
		return false
	}
	last := leaves[len(leaves)-1].keys
	return subject.HasPrefix(t.Name(leaves[0].keys[0].id()), prefix) && subject.HasPrefix(t.Name(last[len(last)-1].id()), prefix)
}
