package jetstream

import (
	"errors"
	"fmt"
	"path"

	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// MoveState moves what an earlier version has stored outside the directory "jetstream" into the state directory. Call it before
// anything else uses the store. Without it, the engine uses those files where they are. [J-79]
func (e *Engine) MoveState() (err error) {
	disk, dir := e.reserve.opt.FS, e.opts.Dir
	if names, _ := disk.List(dir); len(names) == 0 { // the directory may not exist yet
		return nil
	}
	unlock, err := layout.CreateAndLock(disk, dir)
	if err != nil {
		return nil //nolint:nilerr // Start reports it, unless this server stands by
	}
	defer func() { err = errors.Join(err, unlock()) }()
	if removeReserveFile(disk, path.Join(dir, reserveFileName), e.opts.ReserveBytes) {
		// An earlier version has run last, so a marker in the state directory says nothing about its shutdown.
		_ = layout.ClearShutdownMarker(disk, dir) // Start reports the error
	}
	mover := layout.Mover{FS: disk, StoreDir: dir, FreeBytes: e.opts.FreeBytes, Noticef: e.log.Noticef, Warnf: e.log.Warnf}
	if err := mover.Move(); err != nil {
		return fmt.Errorf("jetstream store_dir %q: %w", dir, err)
	}
	return nil
}

// hadMetaGroup reports whether this server has belonged to a meta group that was in use.
func (e *Engine) hadMetaGroup() bool {
	dir, err := layout.FindPart(e.opts.FS, e.opts.Dir, layout.ClusterPart)
	return err == nil && cluster.HasMeta(e.opts.FS, dir) // Start reports the error
}

// prepareClusterDir returns the directory of the journal and the meta group.
func (e *Engine) prepareClusterDir() (string, error) {
	dir, err := layout.FindPart(e.opts.FS, e.opts.Dir, layout.ClusterPart)
	if err == nil && path.Dir(dir) == layout.StateDir(e.opts.Dir) {
		// Where the guard cannot be written, an earlier version cannot start a journal either.
		_ = layout.GuardFormerJournal(e.reserve.opt.FS, e.opts.Dir)
	}
	return dir, err
}
