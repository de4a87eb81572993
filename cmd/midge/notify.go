package main

import (
	"fmt"
	"net"
)

// State notifications for systemd services with Type=notify or Type=notify-reload. [sd_notify(3)]
const (
	notifyReady    = "READY=1"
	notifyStopping = "STOPPING=1"
)

// reloadingNotification returns the notification that announces the start of a reload; READY=1 announces its end.
// systemd requires the start time, in microseconds of CLOCK_MONOTONIC, to distinguish one reload from another.
func reloadingNotification(monotonicMicros int64) string {
	return fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", monotonicMicros)
}

// notifySystemd sends a state notification to the service manager (systemd). The socket argument is the value of
// $NOTIFY_SOCKET; if it is empty, there is no service manager and notify does nothing. A socket name that starts with @
// is in the abstract namespace, which package net supports.
func notifySystemd(socket, state string) error {
	if socket == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return fmt.Errorf("notify service manager: %w", err)
	}
	defer conn.Close() //nolint:errcheck // a datagram socket has nothing to flush
	if _, err := conn.Write([]byte(state)); err != nil {
		return fmt.Errorf("notify service manager: %w", err)
	}
	return nil
}
