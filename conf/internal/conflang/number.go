package conflang

import "strings"

// This file recognizes unquoted values that are numbers or dates. They are parsed by hand because that is faster than
// regular expressions, and such values are parsed at every server startup.

// countLeadingDigits returns the number of leading digits in s.
func countLeadingDigits(s string) int {
	n := 0
	for n < len(s) && s[n] >= '0' && s[n] <= '9' {
		n++
	}
	return n
}

// SplitInteger splits an integer literal such as 10, -3, 1k, 4MB or 2KiB into its number and its unit, which is
// returned in lower case. The result ok reports whether w is such a literal. [C-3]
func SplitInteger(w string) (number, unit string, ok bool) {
	sign := 0
	if strings.HasPrefix(w, "-") {
		sign = 1
	}
	n := countLeadingDigits(w[sign:])
	if n == 0 {
		return "", "", false
	}
	number, unit = w[:sign+n], w[sign+n:]
	if unit == "" {
		return number, "", true
	}
	// Reject non-ASCII characters first, because ToLower maps some of them, such as the Kelvin sign, to ASCII
	// letters.
	if strings.ContainsFunc(unit, func(r rune) bool { return r > 'z' }) {
		return "", "", false
	}
	unit = strings.ToLower(unit)
	rest := unit[1:]
	rest = strings.TrimPrefix(rest, "i")
	rest = strings.TrimPrefix(rest, "b")
	return number, unit, strings.IndexByte("kmgtpe", unit[0]) >= 0 && rest == ""
}

// floatPrefix returns the floating-point literal, such as -1.5, at the beginning of w, or "" if there is none.
func floatPrefix(w string) string {
	sign := 0
	if strings.HasPrefix(w, "-") {
		sign = 1
	}
	whole := countLeadingDigits(w[sign:])
	point := sign + whole
	if whole == 0 || point == len(w) || w[point] != '.' {
		return ""
	}
	fraction := countLeadingDigits(w[point+1:])
	if fraction == 0 {
		return ""
	}
	return w[:point+1+fraction]
}

// IsNumeric reports whether w consists only of digits and dots, after an optional minus sign. Such a word need not be a
// number: 1.2.3.4 is parsed as a string.
func IsNumeric(w string) bool {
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
		isWantedDigit := form[i] == '0' && '0' <= w[i] && w[i] <= '9'
		if !isWantedDigit && w[i] != form[i] {
			return false
		}
	}
	return true
}
