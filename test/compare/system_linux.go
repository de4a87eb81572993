package main

import (
	"bytes"
	"fmt"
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
	// The process's clock has the id that clock_getcpuclockid(3) returns. The ticks of /proc would be
	// too coarse: a million messages take only a few of them.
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
		cpu:         time.Duration(clock.Nano()),
		kernelCPU:   time.Duration(field(15)) * clockTick,
		memoryBytes: field(24) * int64(os.Getpagesize()),
	}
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
