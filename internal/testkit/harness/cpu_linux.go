package harness

import (
	"syscall"
	"time"
	"unsafe"
)

// readCPUClock reads the clock that clock_getcpuclockid(3) names. Unlike /proc, it counts nanoseconds.
func readCPUClock(pid int) (time.Duration, error) {
	const schedulerClock = 2
	var used syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(^pid<<3|schedulerClock), uintptr(unsafe.Pointer(&used)), 0); errno != 0 {
		return 0, errno
	}
	return time.Duration(used.Nano()), nil
}
