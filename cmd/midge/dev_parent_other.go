//go:build !windows

package main

import (
	"os"
	"time"
)

// parentPollInterval is how often midge dev checks whether its parent process has ended. Linux could send a signal
// instead, but does so as soon as the parent's thread ends, even if the process lives on.
const parentPollInterval = 100 * time.Millisecond

// waitForParentExit blocks until the parent process with the given PID has exited. It detects the exit by the change of
// this process's parent PID.
func waitForParentExit(parent int) {
	for range time.Tick(parentPollInterval) {
		if os.Getppid() != parent {
			return
		}
	}
}
