package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// clockTick is the unit of processor time in /proc.
const clockTick = 10 * time.Millisecond

// processAttributes returns attributes that make the kernel kill a server when this program exits.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// readUsage returns what a process has used, or zero if it has ended.
func readUsage(pid int) resourceUsage {
	// Read the process's CPU clock, with the clock id that clock_getcpuclockid(3) would return. The tick counts in
	// /proc are too coarse: a million messages take only a few ticks.
	var clock syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(^pid<<3|2), uintptr(unsafe.Pointer(&clock)), 0); errno != 0 {
		return resourceUsage{}
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return resourceUsage{}
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	field := func(number int) int64 { // fields are numbered as in proc_pid_stat(5)
		n, _ := strconv.ParseInt(fields[number-3], 10, 64) // the field is always a number
		return n
	}
	return resourceUsage{
		cpu:            time.Duration(clock.Nano()),
		kernelCPU:      time.Duration(field(15)) * clockTick,
		memoryBytes:    field(24) * int64(os.Getpagesize()),
		anonymousBytes: readAnonymousBytes(pid),
	}
}

// readAnonymousBytes returns a process's RssAnon, or 0 if the process has ended.
func readAnonymousBytes(pid int) int64 {
	statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)) // after an error, Sscan fails
	var size, resident, shared int64                            // in pages [proc_pid_statm(5)]
	if _, err := fmt.Sscan(string(statm), &size, &resident, &shared); err != nil {
		return 0
	}
	return (resident - shared) * int64(os.Getpagesize())
}

// describeMachine returns the hardware and the system, without anything that names the host.
func describeMachine() string {
	text := fmt.Sprintf("%d cores", runtime.NumCPU())
	info, _ := os.ReadFile("/proc/cpuinfo") // after an error, the CPU model is left out
	if bytes.Contains(info, []byte(" hypervisor")) {
		text = fmt.Sprintf("%d virtual cores", runtime.NumCPU())
	}
	if m := regexp.MustCompile(`(?m)^model name\s*: (.+)$`).FindSubmatch(info); m != nil {
		text += " of " + strings.Join(strings.Fields(string(m[1])), " ")
	}
	var system syscall.Sysinfo_t
	if syscall.Sysinfo(&system) == nil {
		text += fmt.Sprintf(", %.0f GB", float64(system.Totalram)*float64(system.Unit)/(1<<30))
	}
	return text + ", linux/" + runtime.GOARCH
}

// rawSocket waits in the kernel without telling the Go runtime, which saves the work of the poller and the scheduler.
type rawSocket uintptr

// openInheritedSocket returns the cheapest way to use a socket in a process that has nothing else to do.
func openInheritedSocket(fd uintptr) (io.ReadWriter, error) {
	return rawSocket(fd), syscall.SetNonblock(int(fd), false)
}

// Read implements io.Reader.
func (s rawSocket) Read(b []byte) (int, error) {
	n, err := s.call(syscall.SYS_READ, b)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write implements io.Writer.
func (s rawSocket) Write(b []byte) (written int, err error) {
	var n int
	for ; written < len(b) && err == nil; written += n {
		n, err = s.call(syscall.SYS_WRITE, b[written:])
	}
	return written, err
}

// call needs no retry after a signal, because the runtime's handlers have SA_RESTART.
func (s rawSocket) call(number uintptr, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(number, uintptr(s), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// sleepPrecisely sleeps for at most about d. In an idle process, Go's timers fire up to a millisecond late. That would
// count as latency, and most of all for a fast server, which lets the load generator become idle.
func sleepPrecisely(d time.Duration) {
	duration := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&duration, nil) // a signal ends it early
}

// syncData syncs a file's data, but not its timestamps.
func syncData(file *os.File) error { return syscall.Fdatasync(int(file.Fd())) }
