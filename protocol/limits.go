package protocol

// Hot path.

import (
	"encoding/binary"
	"math"
	"strings"
)

// DefaultControlLine is the default of max_control_line, in bytes.
const DefaultControlLine = defaultControlLine

// LinkControlLine returns how many bytes of arguments a server with a max_control_line accepts in
// one line of a link. [P-2]
func LinkControlLine(maxControlLine int) int {
	return min(maxControlLine, math.MaxInt/linkControlLineFactor) * linkControlLineFactor
}

// AnnouncedControlLine returns a max_control_line as links announce it: 0, which is left out, for
// the default.
func AnnouncedControlLine(maxControlLine int) int {
	if maxControlLine == defaultControlLine {
		return 0
	}
	return maxControlLine
}

// HasSeparator reports whether s has a blank or a line end, and so cannot be one argument of a
// control line.
func HasSeparator(s string) bool { return strings.ContainsAny(s, " \t\r\n") }

// WellFormed reports whether the other server would read the same arguments from the control line.
// The names of queue groups come from control lines, and are not checked again.
func (m *LinkMsg) WellFormed() bool {
	if !hasLowByte(m.Subject) && !hasLowByte(m.Reply) && !hasLowByte(m.Origin) && !hasLowByte(m.Account) {
		return len(m.Subject) > 0
	}
	return len(m.Subject) > 0 && isOneArg(m.Subject) && isOneArg(m.Reply) && isOneArg(m.Origin) && isOneArg(m.Account)
}

// hasLowByte reports whether b has a blank or a control character. It is quicker
// than tokenEnd for an argument that fills its slice: the last eight bytes overlap those before them.
func hasLowByte(b []byte) bool {
	if len(b) < 8 {
		for _, c := range b {
			if c <= ' ' {
				return true
			}
		}
		return false
	}
	hit := lowBytes(binary.LittleEndian.Uint64(b[len(b)-8:]))
	for ; len(b) > 8; b = b[8:] {
		hit |= lowBytes(binary.LittleEndian.Uint64(b))
	}
	return hit != 0
}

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

// WellFormed reports whether the other server would read the same arguments from the control line.
func (i *Interest) WellFormed() bool {
	return i.Subject != "" && !HasSeparator(i.Subject) && !HasSeparator(i.Queue) && !HasSeparator(i.Origin) && !HasSeparator(i.Account)
}

// ArgBytes returns an upper bound of the length of the control line's arguments. It does not depend
// on the weight, so that an interest that could be announced can also be changed and removed.
func (i *Interest) ArgBytes() int {
	return len("    2147483647") + len(i.Origin) + len(i.Account) + len(i.Subject) + len(i.Queue)
}
