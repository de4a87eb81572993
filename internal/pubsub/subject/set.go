package subject

// IsSubset reports whether every subject that matches the first pattern also matches the second. Both patterns must
// be valid and may contain wildcards. It is used to check whether an allow rule covers a subscription, and whether an
// export covers an import.
func IsSubset(sub, super string) bool {
	s, o := 0, 0
	for {
		if isFinalToken(super, o, FullWildcard) {
			return s < len(sub)
		}
		if isFinalToken(sub, s, FullWildcard) {
			return false
		}
		sEnd, oEnd := tokenEnd(sub, s), tokenEnd(super, o)
		wild := oEnd == o+1 && super[o] == Wildcard
		if !wild && sub[s:sEnd] != super[o:oEnd] {
			return false
		}
		sDone, oDone := sEnd == len(sub), oEnd == len(super)
		if sDone || oDone {
			return sDone && oDone
		}
		s, o = sEnd+1, oEnd+1
	}
}

// Overlaps reports whether some literal subject matches both a and b, which must be valid. It is used to check
// whether a subscription could receive messages that are covered by a deny rule, an import or the subjects of a
// stream.
func Overlaps(a, b string) bool {
	i, j := 0, 0
	for {
		if isFinalToken(a, i, FullWildcard) || isFinalToken(b, j, FullWildcard) {
			return true
		}
		iEnd, jEnd := tokenEnd(a, i), tokenEnd(b, j)
		wild := isWildcard(a[i:iEnd]) || isWildcard(b[j:jEnd])
		if !wild && a[i:iEnd] != b[j:jEnd] {
			return false
		}
		iDone, jDone := iEnd == len(a), jEnd == len(b)
		if iDone || jDone {
			return iDone && jDone
		}
		i, j = iEnd+1, jEnd+1
	}
}

// Intersect returns the pattern that matches exactly the subjects that both a and b match, or false if there are no
// such subjects. Both patterns must be valid. When a subscription overlaps an import, their intersection limits the
// interest that is propagated to the exporting account.
func Intersect(a, b string) (string, bool) {
	if IsSubset(a, b) {
		return a, true
	}
	if IsSubset(b, a) {
		return b, true
	}
	if !Overlaps(a, b) {
		return "", false
	}
	both := make([]byte, 0, len(a)+len(b))
	for i, j := 0, 0; ; {
		if isFinalToken(a, i, FullWildcard) {
			return string(append(both, b[j:]...)), true
		}
		if isFinalToken(b, j, FullWildcard) {
			return string(append(both, a[i:]...)), true
		}
		iEnd, jEnd := tokenEnd(a, i), tokenEnd(b, j)
		if token := a[i:iEnd]; !isWildcard(token) {
			both = append(both, token...)
		} else {
			both = append(both, b[j:jEnd]...)
		}
		if iEnd == len(a) {
			return string(both), true
		}
		both = append(both, Separator)
		i, j = iEnd+1, jEnd+1
	}
}

// isFinalToken reports whether the token at offset start is the last token of s and consists of the single byte b.
func isFinalToken(s string, start int, b byte) bool {
	return start+1 == len(s) && s[start] == b
}

func isWildcard(token string) bool {
	return len(token) == 1 && token[0] == Wildcard
}
