//go:build !linux

package main

import (
	"fmt"
	"runtime"
	"syscall"
)

func processAttributes() *syscall.SysProcAttr { return nil }

// readUsage returns zero, which leaves out the figures of processor time and memory.
func readUsage(int) resourceUsage { return resourceUsage{} }

func describeMachine() string {
	return fmt.Sprintf("%d cores, %s/%s", runtime.NumCPU(), runtime.GOOS, runtime.GOARCH)
}
