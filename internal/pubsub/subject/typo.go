package subject

import "strings"

// CorrectTypo returns the subject that matches pattern and differs from literal only as by a typo, or "" if there is
// none. A typo is the wrong case, one letter too many, too few or wrong, or two letters swapped. Another digit is no
// typo, but another number, except in a version such as v2.
func CorrectTypo(literal, pattern string) string {
	if Matches(literal, pattern) {
		return ""
	}
	meant := FillWildcards(pattern, literal)
	if HasWildcard(meant) || !differsByTypo(strings.ToLower(literal), strings.ToLower(meant)) {
		return ""
	}
	return meant
}

// FillWildcards replaces the wildcards of pattern by the tokens of literal, so that they do not count as differences.
func FillWildcards(pattern, literal string) string {
	tokens, have := strings.Split(pattern, "."), strings.Split(literal, ".")
	for i, t := range tokens[:min(len(tokens), len(have))] {
		switch t {
		case "*":
			tokens[i] = have[i]
		case ">":
			tokens[i] = strings.Join(have[i:], ".")
		}
	}
	return strings.Join(tokens, ".")
}

func differsByTypo(a, b string) bool {
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	isVersion := strings.HasSuffix("."+a[:same], ".v")
	a, b = a[same:], b[same:]
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	isSwap := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
	isNumber := !isVersion && a+b != "" && strings.Trim(a+b, "0123456789") == ""
	return !isNumber && (isSwap || max(len(a), len(b)) <= 1)
}
