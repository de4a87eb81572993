// Package subject validates NATS subjects, matches them against patterns, and rewrites them according to subject
// mappings.
//
// A subject is a sequence of tokens separated by dots. The token `*` matches exactly one token. The token `>`, which
// must be last, matches one or more tokens. Inside a longer token both are ordinary bytes: `a*` matches only `a*`. A
// subject may contain any byte except space, tab, CR and LF, including other control characters and invalid UTF-8.
// [client protocol: SUB]
//
// The package takes no locks, does not log and keeps no state. Validation and matching never allocate, because they
// run for every subscription and, for literal subjects, for every message.
package subject

import (
	"iter"
	"strings"
)

const (
	// Separator stands between the tokens of a subject.
	Separator = '.'
	// Wildcard as a whole token matches exactly one token.
	Wildcard = '*'
	// FullWildcard as the last whole token matches one or more tokens.
	FullWildcard = '>'
)

// Bytes is the constraint for types that can hold a subject: a string, or a byte slice that is borrowed from a read
// buffer.
type Bytes interface{ ~string | ~[]byte }

// isProtocolSpace reports whether b is a space, tab, CR or LF. These bytes delimit the arguments and lines of the
// protocol, so a subject cannot contain them. Vertical tab and form feed are not delimiters and are allowed in
// subjects.
func isProtocolSpace(b byte) bool {
	return b <= ' ' && (b == ' ' || b == '\t' || b == '\r' || b == '\n')
}

// Valid reports whether s is a valid subscription subject: it has no empty token and no white space, and a `>` token
// appears only at the end. [client protocol: SUB]
func Valid[S Bytes](s S) bool {
	valid, _ := scan(s)
	return valid
}

// ValidLiteral reports whether s is a valid subject without wildcard tokens. Pedantic mode applies this check to
// published subjects. [client protocol: PUB]
func ValidLiteral[S Bytes](s S) bool {
	valid, wild := scan(s)
	return valid && !wild
}

// scan reports in one pass whether s is a valid subscription subject and, if it
// is, whether it has a wildcard token.
func scan[S Bytes](s S) (valid, wild bool) {
	start := 0
	for i := 0; i < len(s); i++ {
		b := s[i]
		switch {
		case b == Separator:
			if i == start {
				return false, false
			}
			if i == start+1 {
				switch s[start] {
				case FullWildcard:
					return false, false
				case Wildcard:
					wild = true
				}
			}
			start = i + 1
		case isProtocolSpace(b):
			return false, false
		}
	}
	if start == len(s) {
		return false, false
	}
	if start == len(s)-1 && (s[start] == Wildcard || s[start] == FullWildcard) {
		wild = true
	}
	return true, wild
}

// HasWildcard reports whether any token of s is exactly `*` or `>`. It does not check that s is valid, so it also
// returns true for a `>` token in the middle.
func HasWildcard[S Bytes](s S) bool {
	for i := 0; i < len(s); i++ {
		if b := s[i]; b != Wildcard && b != FullWildcard {
			continue
		}
		beginsToken := i == 0 || s[i-1] == Separator
		endsToken := i+1 == len(s) || s[i+1] == Separator
		if beginsToken && endsToken {
			return true
		}
	}
	return false
}

// Matches reports whether a published subject (the literal argument) matches a subscription's pattern. The pattern must
// be valid. Wildcard characters in the published subject have no special meaning: `a.*` as a published subject matches
// `a.*`, `a.>` and `>`, but not `a.b`. A published subject with an empty token matches nothing. [client protocol: PUB]
func Matches[L, P Bytes](literal L, pattern P) bool {
	l, p := 0, 0
	for {
		if p+1 == len(pattern) && pattern[p] == FullWildcard {
			return hasOnlyNonEmptyTokens(literal, l)
		}
		lEnd, pEnd := tokenEnd(literal, l), tokenEnd(pattern, p)
		if lEnd == l || pEnd == p {
			return false
		}
		if (pEnd != p+1 || pattern[p] != Wildcard) && !sameToken(literal, l, lEnd, pattern, p, pEnd) {
			return false
		}
		lDone, pDone := lEnd == len(literal), pEnd == len(pattern)
		if lDone || pDone {
			return lDone && pDone
		}
		l, p = lEnd+1, pEnd+1
	}
}

// HasPrefix is like bytes.HasPrefix, but takes the prefix as a string. The compiler inlines it, so comparing with a
// constant prefix needs no function call.
func HasPrefix(s []byte, prefix string) bool {
	return len(s) >= len(prefix) && string(s[:len(prefix)]) == prefix
}

// tokenEnd returns the index of the separator that ends the token starting at
// start, or the length of s.
func tokenEnd[S Bytes](s S, start int) int {
	for start < len(s) && s[start] != Separator {
		start++
	}
	return start
}

// sameToken reports whether l[lStart:lEnd] equals p[pStart:pEnd], without slicing either argument.
func sameToken[L, P Bytes](l L, lStart, lEnd int, p P, pStart, pEnd int) bool {
	if lEnd-lStart != pEnd-pStart {
		return false
	}
	for i := 0; i < lEnd-lStart; i++ {
		if l[lStart+i] != p[pStart+i] {
			return false
		}
	}
	return true
}

// hasOnlyNonEmptyTokens reports whether s[start:] consists of one or more tokens, none of which is empty.
func hasOnlyNonEmptyTokens[S Bytes](s S, start int) bool {
	for {
		end := tokenEnd(s, start)
		if end == start {
			return false
		}
		if end == len(s) {
			return true
		}
		start = end + 1
	}
}

// Tokens returns an iterator over the tokens of s, including empty ones: "a..b" has three tokens. Code on a hot path
// should scan for [Separator] instead.
func Tokens(s string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for start := 0; ; {
			end := tokenEnd(s, start)
			if !yield(s[start:end]) || end == len(s) {
				return
			}
			start = end + 1
		}
	}
}

// TokenCount returns the number of tokens in s, including empty ones. This is the number that the max_sub_tokens
// option limits. The empty subject has one token, as in [Tokens].
func TokenCount[S Bytes](s S) int {
	n := 1
	for i := 0; i < len(s); i++ {
		if s[i] == Separator {
			n++
		}
	}
	return n
}

// IsMoreSpecific reports whether the pattern a is more specific than the pattern b. The first position at which their
// tokens are of different kinds decides: a literal is more specific than "*", and "*" is more specific than ">". This
// orders the patterns that match a given subject so that a subset comes before its superset.
func IsMoreSpecific(a, b string) bool {
	for a != "" && b != "" {
		x, restA, _ := strings.Cut(a, ".")
		y, restB, _ := strings.Cut(b, ".")
		if x, y := wildcardRank(x), wildcardRank(y); x != y {
			return x < y
		}
		a, b = restA, restB
	}
	return false
}

// wildcardRank ranks a pattern token by how much it matches: 0 for a literal, 1 for "*" and 2 for ">".
func wildcardRank(token string) int {
	switch token {
	case "*":
		return 1
	case ">":
		return 2
	}
	return 0
}
