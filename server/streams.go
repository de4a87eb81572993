package server

import (
	"errors"
	"path/filepath"
)

var errJetStreamEnabled = errors.New("jetstream already enabled")

// EnableJetStream enables JetStream on a running server. If config is nil, the limits and the store directory are
// chosen as at startup. It returns an error if JetStream is already enabled, or if the store directory cannot be
// used.
func (s *Server) EnableJetStream(config *JetStreamConfig) error {
	return s.withReloadLock(func(old *Options) error {
		switch {
		case !s.Running():
			return ErrServerNotRunning
		case old.JetStream:
			return errJetStreamEnabled
		}
		next := *old
		next.JetStream = true
		if c := config; c != nil {
			next.JetStreamMaxMemory, next.JetStreamMaxStore = c.MaxMemory, c.MaxStore
			next.JetStreamDomain = c.Domain
			next.JetStreamUniqueTag = c.UniqueTag
			next.JetStreamStrict = c.Strict
			next.SyncInterval, next.SyncAlways = c.SyncInterval, c.SyncAlways
			if c.StoreDir != "" {
				next.StoreDir = filepath.Clean(c.StoreDir)
			}
		}
		return s.replaceOptions(old, &next)
	})
}

// DisableJetStream switches JetStream off while the server runs. Streams stay on disk.
func (s *Server) DisableJetStream() error {
	return s.withReloadLock(func(old *Options) error {
		next := *old
		next.JetStream = false
		return s.replaceOptions(old, &next)
	})
}
