package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/process"
	"github.com/midge-nats/midge/server"
)

// serverControl is the subset of the server's methods that the signal handler uses.
type serverControl interface {
	DrainAndShutdown()
	LameDuckShutdown()
	Reload() error
	ReopenLogFile()
	Varz(*server.VarzOptions) (*server.Varz, error)
}

// signalLogger is the logger that the signal handler writes to.
type signalLogger interface {
	Noticef(format string, v ...any)
	Errorf(format string, v ...any)
}

// signalHandler handles the operating system signals that the server process receives. [C-15]
type signalHandler struct {
	// Immutable after construction.
	server serverControl
	log    signalLogger
	group  *group.Group // tracks the goroutines that the handler starts

	// Accessed only by the run method.
	lameDuck bool // lame duck mode has begun
}

// handledSignals are the signals that the server acts on.
var handledSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, process.Reopen, process.LameDuck}

// watchSignals starts delivering handledSignals to the returned channel. Calling stop ends the delivery.
func watchSignals() (signals chan os.Signal, stop func()) {
	signals = make(chan os.Signal, 8) // buffered, since several signals may arrive at once
	signal.Notify(signals, handledSignals...)
	return signals, func() { signal.Stop(signals) }
}

// run handles signals until the stopped channel is closed, which happens after the server has shut down. It never calls
// os.Exit, so that the shutdown can flush all data.
func (h *signalHandler) run(signals <-chan os.Signal, stopped <-chan struct{}) {
	if timeout, err := daemon.SdWatchdogEnabled(false); err == nil && timeout > 0 {
		h.group.Go("watchdog", func() { h.runWatchdog(timeout/2, stopped) })
	}
	for {
		select {
		case <-stopped:
			return
		case sig := <-signals:
			h.handleSignal(sig)
		}
	}
}

func (h *signalHandler) handleSignal(sig os.Signal) {
	h.log.Noticef("Trapped %q signal", sig)
	switch sig {
	case syscall.SIGINT:
		h.shutdown()
	case syscall.SIGTERM:
		// Ignore SIGTERM in lame duck mode. An orchestrator may send it soon after SIGUSR2, and the gradual shutdown
		// must not be cut short.
		if !h.lameDuck {
			h.shutdown()
		}
	case process.Reopen:
		h.server.ReopenLogFile()
	case process.LameDuck:
		if !h.lameDuck {
			h.lameDuck = true
			h.notifySystemd(daemon.SdNotifyStopping)
			h.group.Go("lame duck", h.server.LameDuckShutdown)
		}
	case syscall.SIGHUP:
		h.reload()
	}
}

func (h *signalHandler) shutdown() {
	h.notifySystemd(daemon.SdNotifyStopping)
	h.group.Go("shutdown", h.server.DrainAndShutdown)
}

// reload reloads the configuration. If the new configuration is rejected, the old one remains in effect. [C-17]
func (h *signalHandler) reload() {
	h.notifySystemd(daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec()) // the time tells reloads apart
	reloadAndReport(h.server.Reload)
	h.notifySystemd(daemon.SdNotifyReady)
}

// notifySystemd sends a new state to the service manager. A failure is logged and otherwise ignored.
func (h *signalHandler) notifySystemd(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		h.log.Errorf("notify service manager: %v", err)
	}
}
