package store

import "time"

// messagesPerClockRead is how many messages a step handles between two looks at the clock. It is also the least that a
// step achieves, however slow the machine is.
const messagesPerClockRead = 8

// IsStepOverdue reports whether a step of a long removal, which has handled n messages, must end because of its
// deadline. The zero deadline never passes.
func IsStepOverdue(n int, deadline time.Time) bool {
	return n > 0 && n%messagesPerClockRead == 0 && !deadline.IsZero() && time.Until(deadline) <= 0
}
