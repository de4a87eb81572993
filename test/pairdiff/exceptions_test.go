package pairdiff

import (
	"regexp"
	"slices"
)

// A consumer never gets a message that is replaced in the turn that stores it. These expressions match what that changes.
var (
	// The push consumer, the copies, and the position of the pull consumer before its first request.
	changedByReplacing = regexp.MustCompile(`^watched |^(stored|state) \w+ SC|^consumer first \.\w+ \.stream_seq`)
	// If the pull consumer reads a copy, that too.
	changedInCopy = regexp.MustCompile(`^(consumer|delivered|direct|republished|advisory) |^ack change `)
)

// dependsOnSetting reports whether a setting may cause a mismatch with the baseline.
func dependsOnSetting(p pair, s setting, m mismatch) bool {
	if !s.isTogether || !slices.ContainsFunc(p, func(f feature) bool { return f.replaces }) {
		return false
	}
	return changedByReplacing.MatchString(m.key) || (p.readsCopy() && changedInCopy.MatchString(m.key))
}

// hasOpenFault reports whether a known fault of midge makes a pair differ from the baseline in a setting.
func hasOpenFault(p pair, s setting) bool {
	is := func(expression string) bool { return regexp.MustCompile(expression).MatchString(p.String()) }
	switch {
	case s.isTogether && is(`\b(at|every|sample|schedttl)\b`): // schedules that are due at once fire in any order
		return true
	case s.faults == baseline.faults && s.transferAhead == 0:
		return false
	}
	// A restart or a change of leader starts a stopped schedule again, and changes a promoted mirror's schedules and IDs.
	return is(both("ttl", schedules)) || is(both("promote", `(dedup|`+schedules+`)`))
}
