package conflang

import "strings"

// The forms of words without quotes that are not strings. They are parsed by hand, which
// is faster than regular expressions: every start reads some.

// digits returns the number of leading digits in s.
func digits(s string) int {
	n := 0
	for n < len(s) && s[n] >= '0' && s[n] <= '9' {
		n++
	}
	return n
}

// Integer splits an integer into number and unit: 10, -3, 1k, 4MB, 2KiB. The unit is
// returned in lower case. [C-3]
func Integer(w string) (number, unit string, ok bool) {
	sign := 0
	if strings.HasPrefix(w, "-") {
		sign = 1
	}
	n := digits(w[sign:])
	if n == 0 {
		return "", "", false
	}
	number, unit = w[:sign+n], w[sign+n:]
	if unit == "" {
		return number, "", true
	}
	if strings.ContainsFunc(unit, func(r rune) bool { return r > 'z' }) { // some have a lower case in ASCII
		return "", "", false
	}
	unit = strings.ToLower(unit)
	rest := unit[1:]
	rest = strings.TrimPrefix(rest, "i")
	rest = strings.TrimPrefix(rest, "b")
	return number, unit, strings.IndexByte("kmgtpe", unit[0]) >= 0 && rest == ""
}

// floating returns the number with a point that w begins with, "" for none.
func floating(w string) string {
	sign := 0
	if strings.HasPrefix(w, "-") {
		sign = 1
	}
	whole := digits(w[sign:])
	point := sign + whole
	if whole == 0 || point == len(w) || w[point] != '.' {
		return ""
	}
	fraction := digits(w[point+1:])
	if fraction == 0 {
		return ""
	}
	return w[:point+1+fraction]
}

// Numeric reports whether w has only the characters of a number: 1.2.3.4 is a string.
func Numeric(w string) bool {
	w = strings.TrimPrefix(w, "-")
	return w != "" && strings.Trim(w, "0123456789.") == ""
}

// isDate reports whether w has the form of 2026-01-02T15:04:05Z.
func isDate(w string) bool {
	const form = "0000-00-00T00:00:00Z"
	if len(w) != len(form) {
		return false
	}
	for i := range len(form) {
		if form[i] == '0' && (w[i] < '0' || w[i] > '9') || form[i] != '0' && w[i] != form[i] {
			return false
		}
	}
	return true
}
