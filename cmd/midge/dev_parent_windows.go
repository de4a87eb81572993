package main

import "os"

// waitForParentExit returns when the parent process, whose id is given, has ended.
func waitForParentExit(parent int) {
	if p, err := os.FindProcess(parent); err == nil {
		_, _ = p.Wait() // Windows lets a process wait for any other
	}
}
