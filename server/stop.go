package server

import (
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// stopWarnAfter is how long Shutdown waits for goroutines before it logs those that are still running.
const stopWarnAfter = 5 * time.Second

// shutdownEventTimeout is how long Shutdown waits for the other servers to read its shutdown event.
const shutdownEventTimeout = 500 * time.Millisecond

// Shutdown stops the server and waits for all its goroutines. It closes the listeners, announces the shutdown in the
// system account, flushes and closes connections, and closes the monitoring endpoint last. A second call waits until
// the first has finished. Requests under way are lost; see DrainAndShutdown.
func (s *Server) Shutdown() { s.shutDown(stopSchedule{time.Now(), unlimited}, unlimited) }

// unlimited is longer than any wait of a shutdown.
const unlimited = 24 * time.Hour

// shutDown implements Shutdown, and shortens its waits to keep the schedule. The peers have flushTimeout to read their
// last data, unless the write deadline is shorter.
func (s *Server) shutDown(t stopSchedule, flushTimeout time.Duration) {
	s.mu.Lock()
	if s.state == stateStopping {
		s.mu.Unlock()
		<-s.stopped
		return
	}
	started := s.state != stateNew
	s.state = stateStopping
	close(s.stopping)
	s.mu.Unlock()
	s.log.Noticef("Initiating Shutdown...")
	s.drainer.Abort()
	if started {
		// Wait for Start to finish. Otherwise, listeners that it opens later would never be closed.
		<-s.startDone
	}
	s.mu.Lock()
	listeners := s.clientListenersLocked()
	s.mu.Unlock()
	s.closeListeners(listeners)
	if s.mqtt != nil {
		abort := time.AfterFunc(time.Until(t.at(sessionsPercent)), s.mqtt.Abort)
		s.mqtt.Stop()
		abort.Stop()
	}
	s.revocation.Stop()
	s.stopJetStream()
	if s.system != nil {
		s.system.Stop()
		// Another server whose write hits the closed route would drop what it has not read, such as the shutdown event.
		// [M-10]
		s.broker.PingRoutesAndWait(shutdownEventTimeout)
	}
	s.stopOperatorMode()
	s.calloutRequester.Stop()
	if s.routes != nil {
		s.routes.Stop()
	}
	s.leafnodes.Stop()
	if s.gateways != nil {
		s.gateways.Stop()
	}
	s.broker.CloseAll(protocol.ServerShutdown)
	defer time.AfterFunc(t.limit(flushTimeout), s.broker.AbortCloses).Stop()
	s.stopMonitoring(t.limit(httpStopTimeout))
	hung := time.AfterFunc(stopWarnAfter, func() { s.log.Warnf("Shutdown still waits for: %v", s.goroutines) })
	s.goroutines.Wait()
	hung.Stop()
	s.stopHistory()
	s.stopSpanExport(t.limit(exportTimeout))
	s.removePortsFile(s.getOpts().PortsFileDir)
	s.removeEmptyStoreDir()
	s.log.Noticef("Server Exiting..")
	s.closeLog()
	s.stopSignalHandling()
	close(s.stopped)
}

// stopJetStream stops JetStream. It takes reloadMu, because a concurrent reload may be about to enable JetStream.
func (s *Server) stopJetStream() {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	if e := s.jetstream.Load(); e != nil {
		e.Stop()
	}
}

// clientListenersLocked returns the open TCP, WebSocket and MQTT listeners for clients. The caller must hold s.mu.
func (s *Server) clientListenersLocked() (list []net.Listener) {
	if s.clientListener != nil {
		list = append(list, s.clientListener)
	}
	if s.webSocket != nil && s.webSocket.listener != nil {
		list = append(list, s.webSocket.listener)
	}
	if s.mqtt != nil && s.mqtt.listener != nil {
		list = append(list, s.mqtt.listener)
	}
	return list
}

func (s *Server) closeListeners(list []net.Listener) {
	for _, l := range list {
		if err := l.Close(); err != nil {
			s.log.Debugf("Close client listener: %v", err)
		}
	}
}

// WaitForShutdown waits until the server has stopped.
func (s *Server) WaitForShutdown() { <-s.stopped }

// writePidFile writes this process's id to the named file, without a newline. It overwrites an existing file only if
// that file looks like a pid file. [C-13]
func writePidFile(name string) error {
	if name == "" {
		return nil
	}
	old, err := os.ReadFile(name)
	if err == nil && strings.Trim(string(old), "0123456789 \r\n\x00") != "" {
		return fmt.Errorf("Could not write pidfile: %s exists and is not a pid file", name)
	}
	if err := os.WriteFile(name, []byte(pid()), 0o644); err != nil {
		return fmt.Errorf("Could not write pidfile: %w", err)
	}
	return nil
}
