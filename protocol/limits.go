package protocol

// This file is on the hot path of message handling.

import (
	"encoding/binary"
	"math"
	"strings"
)

// DefaultControlLine is the default of max_control_line, in bytes.
const DefaultControlLine = defaultControlLine

// LinkControlLine returns how many bytes of arguments a control line on a link may have, given the max_control_line of
// the receiving server. [P-2]
func LinkControlLine(maxControlLine int) int {
	return min(maxControlLine, math.MaxInt/linkControlLineFactor) * linkControlLineFactor
}

// AnnouncedControlLine returns the value of max_control_line to announce on a link. For the default it returns 0, so
// that the key is omitted from the JSON.
func AnnouncedControlLine(maxControlLine int) int {
	if maxControlLine == defaultControlLine {
		return 0
	}
	return maxControlLine
}

// HasSeparator reports whether s contains a space, tab, CR or LF, and so cannot be sent as a single argument of a
// control line.
func HasSeparator(s string) bool { return strings.ContainsAny(s, " \t\r\n") }

// WellFormed reports whether m can be written as a control line that the peer will parse back into the same
// arguments. Queue names are not checked, because they were themselves parsed from control lines.
func (m *LinkMsg) WellFormed() bool {
	if !hasSpaceOrControl(m.Subject) && !hasSpaceOrControl(m.Reply) && !hasSpaceOrControl(m.Origin) && !hasSpaceOrControl(m.Account) {
		return len(m.Subject) > 0
	}
	return len(m.Subject) > 0 && isOneArg(m.Subject) && isOneArg(m.Reply) && isOneArg(m.Origin) && isOneArg(m.Account)
}

// hasSpaceOrControl reports whether b contains a space or a control character. It is faster than tokenEnd for checking
// a whole slice, because it tests the last eight bytes as one word, which may overlap the previous word.
func hasSpaceOrControl(b []byte) bool {
	if len(b) < 8 {
		for _, c := range b {
			if c <= ' ' {
				return true
			}
		}
		return false
	}
	hit := spaceOrControlMask(binary.LittleEndian.Uint64(b[len(b)-8:]))
	for ; len(b) > 8; b = b[8:] {
		hit |= spaceOrControlMask(binary.LittleEndian.Uint64(b))
	}
	return hit != 0
}

// isOneArg reports whether b contains no separator, and so would not be split into several arguments.
func isOneArg(b []byte) bool { return len(b) == 0 || tokenEnd(b, 0) == len(b) }

// ArgBytes returns an upper bound of the length of the control line's arguments, on any kind of link.
func (m *LinkMsg) ArgBytes() int {
	const separators = len("   + 0 ") + 1
	n := separators + len(m.Origin) + len(m.Account) + len(m.Subject) + len(m.Reply) + len(m.HdrText) + len(m.SizeText)
	for _, q := range m.Queues {
		n += len(q) + 1
	}
	return n
}

// WellFormed reports whether i can be written as a control line that the peer will parse back into the same
// arguments.
func (i *Interest) WellFormed() bool {
	return i.Subject != "" && !HasSeparator(i.Subject) && !HasSeparator(i.Queue) && !HasSeparator(i.Origin) && !HasSeparator(i.Account)
}

// ArgBytes returns an upper bound on the length of the control line's arguments. The bound assumes the largest possible
// weight, so if the line that announces an interest is within the limit, the lines that update or remove it are too.
func (i *Interest) ArgBytes() int {
	return len("    2147483647") + len(i.Origin) + len(i.Account) + len(i.Subject) + len(i.Queue)
}
