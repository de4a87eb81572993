package jetstream_test

import (
	"regexp"
	"slices"
	"strings"
)

// A consumer never gets a message that is replaced in the turn that stores it. These expressions match what that
// changes.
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
	if changedByReplacing.MatchString(m.key) || (p.readsCopy() && changedInCopy.MatchString(m.key)) {
		return true
	}
	switch p.String() {
	case "schedttl+promote": // the mirror misses fired messages that the next one rolls up, and so fires their schedules itself
		return strings.HasPrefix(m.key, "ack end ")
	case "ttlmarkers+every": // the limit removes a pending schedule for its successor, before the cancellation does
		return strings.Contains(m.key, "MSG_TERMINATED") && m.want == ""
	}
	return false
}
