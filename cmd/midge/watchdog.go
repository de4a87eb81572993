package main

import (
	"strconv"
	"time"
)

// notifyAlive is the keep-alive notification. If WatchdogSec= is set, systemd restarts the process unless it receives
// this notification regularly. [sd_watchdog_enabled(3)]
const notifyAlive = "WATCHDOG=1"

// watchdogInterval returns how often to send keep-alive notifications to the service manager: half the watchdog
// timeout, or 0 if the watchdog is not enabled.
func watchdogInterval(getenv func(string) string, pid int) time.Duration {
	micros, err := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64)
	if err != nil || micros <= 0 || micros > int64(time.Duration(1<<63-1)/time.Microsecond) {
		return 0
	}
	if of := getenv("WATCHDOG_PID"); of != "" && of != strconv.Itoa(pid) {
		return 0 // the WATCHDOG_ environment variables were inherited and are meant for another process
	}
	return max(time.Duration(micros)*time.Microsecond/2, time.Millisecond)
}

// runWatchdog sends keep-alive notifications to the service manager as long as the server is responsive. Before each
// notification it calls Varz, which takes the locks of all server components and so blocks if a component hangs. The
// health of streams is not checked: they fail when a disk fails, and a restart would not repair the disk.
func (h *signalHandler) runWatchdog(every time.Duration, stopped <-chan struct{}) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if _, err := h.server.Varz(nil); err == nil {
			h.notifySystemd(notifyAlive)
		}
		select {
		case <-stopped:
			return
		case <-tick.C:
		}
	}
}
