package slack

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	defaultSlack = 50 * time.Microsecond  // Linux's default timer slack
	wideSlack    = 500 * time.Microsecond // the timer slack that IncreaseTimerSlack sets
)

// IncreaseTimerSlack lets the kernel end the timed sleeps of all threads up to half a millisecond late (prctl(2),
// PR_SET_TIMERSLACK). The Go runtime's monitor thread (sysmon) sleeps for 20 µs at a time while any goroutine runs,
// and a server that waits for its disk on every message spends a fifth of its CPU time on those wake-ups. Wake-ups by
// socket and disk I/O are not delayed.
//
// IncreaseTimerSlack does nothing if the administrator has set a non-default timer slack. It also does nothing if the
// system call is not available, as in a binary linked with cgo. The server then works as usual but uses more CPU time.
func IncreaseTimerSlack() {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err == nil && time.Duration(slack) == defaultSlack {
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(wideSlack), 0)
	}
}
