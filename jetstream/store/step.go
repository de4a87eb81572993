package store

import "github.com/midge-nats/midge/internal/base/mono"

// messagesPerClockRead is how many messages a step handles between two looks at the clock. It is also the least that a
// step achieves, however slow the machine is.
const messagesPerClockRead = 8

// IsStepOverdue reports whether a step of a long removal, which has handled n messages, must end because of its
// deadline. A deadline of 0 never passes.
func IsStepOverdue(n int, deadline mono.Time) bool {
	return n > 0 && n%messagesPerClockRead == 0 && deadline != 0 && mono.Now() >= deadline
}
