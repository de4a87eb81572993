package devcluster

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/midge-nats/midge/server"
)

// refusalLogger passes on a leaf's log, and keeps the last error which says that the hub has refused the leaf. The leaf
// itself would retry forever.
type refusalLogger struct {
	server.Logger
	last *atomic.Pointer[string]
}

// Errorf implements server.Logger.
func (l refusalLogger) Errorf(format string, v ...any) {
	line := fmt.Sprintf(format, v...)
	l.Logger.Errorf("%s", line)
	if strings.Contains(line, "Authentication Timeout") {
		return // the machine was busy, and the next attempt may succeed
	}
	if strings.Contains(line, "Leafnode Error") || strings.Contains(line, "TLS handshake") {
		l.last.Store(&line)
	}
}

// silentLogger discards a server's log.
type silentLogger struct{}

// Noticef implements server.Logger.
func (silentLogger) Noticef(string, ...any) {}

// Warnf implements server.Logger.
func (silentLogger) Warnf(string, ...any) {}

// Errorf implements server.Logger.
func (silentLogger) Errorf(string, ...any) {}

// Fatalf implements server.Logger.
func (silentLogger) Fatalf(string, ...any) {}

// Debugf implements server.Logger.
func (silentLogger) Debugf(string, ...any) {}

// Tracef implements server.Logger.
func (silentLogger) Tracef(string, ...any) {}

// checkRefusal returns a permanent error if the hub has refused the leaf n since awaitReady began. [B-7]
func (n *Node) checkRefusal() error {
	line := n.instance.Load().refusal.Load()
	switch {
	case line == nil:
		return nil
	case strings.Contains(*line, "Authorization Violation"):
		return permanentError{fmt.Errorf("server %s needs valid credentials in LeafNode.Remotes[0], because the cluster has users: %s", n.Name, *line)}
	}
	return permanentError{fmt.Errorf("server %s cannot make its leafnode connection: %s", n.Name, *line)}
}
