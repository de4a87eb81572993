package jetstream

import (
	"errors"
	"fmt"
	"path"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
)

// statePlace returns where this server's state directory belongs.
func (e *Engine) statePlace() layout.StatePlace {
	if e.isClusterConfigured() {
		return layout.ClusteredPlace
	}
	return layout.StandalonePlace
}

func (e *Engine) findStateDir() string {
	return layout.ChooseStateDir(e.opts.FS, e.opts.Dir, e.statePlace())
}

// MoveState moves what an earlier version has stored outside the directory "jetstream" into the state directory, and
// that to its place. Call it before anything else uses the store. Without it, the engine uses those files where they
// are. If the first result is true, the state directory is no longer where New found it, and a new engine must take the
// place of e. [J-79]
func (e *Engine) MoveState() (isOutdated bool, err error) {
	if err := e.moveState(); err != nil {
		return false, fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err)
	}
	return e.findStateDir() != e.stateDir, nil
}

func (e *Engine) moveState() error {
	disk, dir := e.reserve.opt.FS, e.opts.Dir
	names, _ := disk.List(dir) // the directory may not exist yet
	// A clustered server makes its state directory now, or the history would make one in the other place.
	if len(names) == 0 && !e.isClusterConfigured() {
		return nil
	}
	unlock, err := layout.CreateAndLock(disk, dir, e.statePlace())
	if err != nil {
		return nil //nolint:nilerr // Start reports it, unless this server stands by
	}
	if removeReserveFile(disk, path.Join(dir, reserveFileName), e.opts.ReserveBytes) {
		// An earlier version has run last, so a marker in the state directory says nothing about its shutdown.
		_ = layout.ClearShutdownMarker(disk, dir) // Start reports the error
	}
	mover := layout.Mover{FS: disk, StoreDir: dir, FreeBytes: e.opts.FreeBytes, Noticef: e.log.Noticef, Warnf: e.log.Warnf}
	// The lock ends here, because Windows cannot rename a directory with an open file in it.
	if err := errors.Join(mover.Move(), unlock()); err != nil {
		return err
	}
	return mover.MoveStateDir(e.statePlace())
}

// hadMetaGroup reports whether this server has belonged to a meta group that was in use.
func (e *Engine) hadMetaGroup() bool {
	dir, err := layout.FindPart(e.opts.FS, e.opts.Dir, layout.ClusterPart)
	return err == nil && cluster.HasMeta(e.opts.FS, dir) // Start reports the error
}
