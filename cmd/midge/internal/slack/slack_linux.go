package slack

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	defaultSlack = 50 * time.Microsecond // of Linux
	wideSlack    = 500 * time.Microsecond
)

// Widen lets the kernel end the timed sleeps of all threads up to half a millisecond late
// (prctl(2), PR_SET_TIMERSLACK). Go's monitor thread sleeps for 20 µs at a time while anything runs,
// and a server that waits for its disk at each message spends a fifth of its processor time on those
// wake-ups. Sockets and disks wake a thread as soon as before.
//
// A slack that the operator has chosen stays. So does the default where the call is not available,
// as in a binary that is linked with cgo: that costs only speed.
func Widen() {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err == nil && time.Duration(slack) == defaultSlack {
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(wideSlack), 0)
	}
}
