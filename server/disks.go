package server

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// diskRecordInterval is how often a server checks whether the links and mount points in its store_dir have files.
const diskRecordInterval = 2 * time.Second

// checkDisks returns an error if something that the server stores may be on a disk that is not mounted yet. It must
// precede the first write to the store_dir, which the resolver's directory and the saved OCSP staples may be in. [J-80]
func (s *Server) checkDisks(opts *Options) error {
	if dir := resolverDir(opts); dir != "" {
		if err := vfs.CheckLinks(dir); err != nil {
			return fmt.Errorf("jwt directory: %w", err)
		}
	}
	if !usesStoreDir(opts) {
		return nil
	}
	return s.checkStoreDisks(opts)
}

// checkStoreDisks is the part of checkDisks that concerns the store_dir.
func (s *Server) checkStoreDisks(opts *Options) error {
	if s.simulatedDisk != nil {
		return nil
	}
	dir := s.effectiveStoreDir(opts)
	disks, err := layout.CheckDisks(dir)
	if err != nil {
		return fmt.Errorf("jetstream store_dir %q: %w", dir, err)
	}
	s.disks.CompareAndSwap(nil, disks)
	return nil
}

func usesStoreDir(opts *Options) bool { return opts.JetStream || opts.MsgTrace.History.IsOnDisk() }

// resolverDir returns the directory of the account resolver, or "" if there is none.
func resolverDir(opts *Options) string {
	if opts.Resolver == nil {
		return ""
	}
	return opts.Resolver.Dir
}

// startDiskRecord keeps the record for the next checkDisks up to date, until the server stops. It is called once the
// server has the store_dir to itself. Only the first call has an effect.
func (s *Server) startDiskRecord() {
	disks := s.disks.Load()
	if disks == nil || !disks.NeedsRecord() || s.isRecordingDisks.Swap(true) {
		return
	}
	// The next call repeats a write that has failed, and a full disk is logged elsewhere.
	record := func() { _ = disks.Record() }
	record()
	s.broker.Go("record disks", func() {
		group.Every(diskRecordInterval, s.stopping, record)
		record()
	})
}
