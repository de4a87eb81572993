package main

import (
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// runWatchdog sends keep-alive notifications to the service manager as long as the server is responsive. Before each
// notification it calls Varz, which takes the locks of all server components and so blocks if a component hangs. The
// health of streams is not checked: they fail when a disk fails, and a restart would not repair the disk.
func (h *signalHandler) runWatchdog(every time.Duration, stopped <-chan struct{}) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if _, err := h.server.Varz(nil); err == nil {
			h.notifySystemd(daemon.SdNotifyWatchdog)
		}
		select {
		case <-stopped:
			return
		case <-tick.C:
		}
	}
}
