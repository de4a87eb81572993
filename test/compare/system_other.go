//go:build !linux

package main

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"
	"time"
)

func processAttributes() *syscall.SysProcAttr { return nil }

// readUsage returns zero, which leaves out the figures of processor time and memory.
func readUsage(int) resourceUsage { return resourceUsage{} }

func describeMachine() string {
	return fmt.Sprintf("%d cores, %s/%s", runtime.NumCPU(), runtime.GOOS, runtime.GOARCH)
}

func openInheritedSocket(fd uintptr) (io.ReadWriter, error) { return os.NewFile(fd, "socket"), nil }

func sleepPrecisely(d time.Duration) { <-time.After(d) }

func syncData(file *os.File) error { return file.Sync() }
