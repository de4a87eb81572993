package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ExpectLoad makes changes wait until Load has returned, so that no request creates a stream that is already on disk.
func (c *Catalog) ExpectLoad() { c.isLoading.Store(true) }

// Load opens the account's streams from disk, unless that is postponed (see startup.go). A stream that cannot be opened
// is left untouched and goes offline. [J-68]
func (c *Catalog) Load() {
	defer c.changed.Notify()
	defer c.isLoading.Store(false)
	if !c.srv.IsPostponing() {
		c.scan()
	}
}

// scan makes an entry of each stream directory that has none, and takes the entry's first step.
func (c *Catalog) scan() {
	names, err := c.env.FS.List(c.Dir())
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		c.recordIgnoredDir(c.Dir(), fmt.Sprintf("cannot be listed (%v)", err))
	}
	unreadable := make(map[string]error)
	for _, name := range names {
		dir := path.Join(c.Dir(), name)
		if name == layout.StateDirName || strings.HasPrefix(name, layout.ImportingPrefix) || !c.holdsUnknownStream(dir) {
			continue
		}
		m, err := c.readMetadata(dir)
		if err != nil {
			unreadable[dir] = err
		} else if m != nil {
			c.do(m.Name, func(ch *Change) {
				ch.defersSources = true
				ch.adopt(dir, m)
			})
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(unreadable)) {
		c.recordUnreadableDir(dir, unreadable[dir])
	}
	// This comes last, because the subjects of open streams take precedence.
	for name := range c.OfflineStreams() {
		c.do(name, (*Change).refusePublishes)
	}
}

// holdsUnknownStream reports whether dir holds a stream that is not in the catalog. If dir contains only the leftovers
// of a stream after a crash, holdsUnknownStream removes them. A directory with any other contents is left alone.
func (c *Catalog) holdsUnknownStream(dir string) bool {
	base := path.Base(dir)
	// While the scan was postponed, requests may have begun to create and restore streams. See layout.CandidateDirName.
	name, _, _ := strings.Cut(base, ".")
	ch := c.begin(name, false)
	defer ch.End()
	if ch.hasDir(dir) || c.srv.clearing.contains(dir) {
		return false
	}
	what := layout.ClassifyDir(c.env.FS, dir)
	switch {
	case what == layout.HoldsForeignFiles:
		c.recordForeignDir(dir)
	case what == layout.HoldsCopyAndLeftovers:
		c.recordIgnoredDir(dir, "has a copy of a stream among the files of a deleted one (move it away, copy the stream again, and restart)")
	case what == layout.HoldsNothing && !c.isDeletedOrMoved(base):
		return false
	case what == layout.HoldsStream && !strings.HasPrefix(base, layout.DeletedPrefix):
		return true
	default:
		err := c.srv.clearDir(dir, func(fs vfs.FS) error {
			return c.ignoreForeignFilesError(dir, layout.ClearStreamDir(fs, dir, layout.RestoringFile, layout.DeletedFile))
		})
		if err != nil {
			c.srv.log.Warnf("JetStream clear %s: %v", dir, err)
		}
	}
	return false
}

func (ch *Change) hasDir(dir string) bool {
	isRestoringThere := ch.restoring != nil && ch.restoring.Dir == dir
	return ch.dir == dir || ch.shadowed[dir] != nil || isRestoringThere
}

// isDeletedOrMoved reports whether a stream is known to be deleted, or to be on other servers only. If so, an empty
// directory with the stream's name is left over from a removal that was interrupted by a crash.
func (c *Catalog) isDeletedOrMoved(name string) bool {
	a := c.Assignment(name)
	return a != nil && !a.HasMember(c.srv.opt.Name)
}

// readMetadata reads the metadata of the stream in dir. Both results are nil for a replica that was migrated from a
// nats-server cluster, and that the migrator holds until the servers have chosen which replica the stream continues
// from.
func (c *Catalog) readMetadata(dir string) (*layout.StreamFileMeta, error) {
	m, damaged, err := layout.ReadStream(c.env.FS, dir)
	if damaged {
		c.srv.log.Warnf("JetStream stream '%s > %s': one of two copies of the configuration is damaged", c.account, path.Base(dir))
	}
	if cl := c.srv.cluster.Load(); cl != nil && m != nil && cl.Migrator.HoldReplicaUntilAssigned(c.account, dir, m) {
		return nil, nil
	}
	return m, err
}

// adopt makes the stream in dir that of the entry, and takes the step that opens or refuses it.
func (ch *Change) adopt(dir string, m *layout.StreamFileMeta) {
	switch {
	case ch.hasDir(dir):
		return
	case ch.state == open:
		ch.shadow(dir, errStreamConflict)
		return
	case ch.state != absent:
		ch.shadow(ch.dir, cmp.Or(ch.why, errStreamConflict))
	}
	ch.setState(closed, dir, nil, nil)
	ch.stored = m
	ch.openIfClosed()
}

// recordUnreadableDir records a stream directory whose metadata is damaged or belongs in another directory.
func (c *Catalog) recordUnreadableDir(dir string, why error) {
	var mismatch *layout.DirMismatchError
	switch name := path.Base(dir); {
	case layout.IsQuarantined(name):
		c.recordIgnoredDir(dir, "was quarantined")
	case errors.As(why, &mismatch) && c.Stream(mismatch.Stream) != nil:
		c.recordIgnoredDir(dir, fmt.Sprintf("is a copy of stream %q", mismatch.Stream))
	default:
		c.do(name, func(ch *Change) {
			if ch.state == absent {
				ch.setState(closed, dir, nil, nil)
				ch.setOffline(why)
			} else if !ch.hasDir(dir) {
				ch.shadow(dir, why)
			}
		})
	}
}

// recordForeignDir records a directory without files of midge.
func (c *Catalog) recordForeignDir(dir string) {
	if _, err := c.env.FS.List(dir); errors.Is(err, vfs.ErrNotExist) {
		return // a request has just deleted its stream
	}
	if slices.Contains(layout.NATSServerDirs, path.Base(dir)) {
		c.recordIgnoredDir(dir, "has the files of a nats-server")
	} else {
		c.recordIgnoredDir(dir, "is not a stream of midge's")
	}
}

// ignoreForeignFilesError filters err, the result of clearing dir. If err only says that dir contains files that midge
// did not create, ignoreForeignFilesError logs that and returns nil. Other errors are returned unchanged.
func (c *Catalog) ignoreForeignFilesError(dir string, err error) error {
	if errors.Is(err, layout.ErrOtherFiles) {
		c.recordIgnoredDir(dir, layout.ErrOtherFiles.Error())
		return nil
	}
	return err
}

// recordIgnoredDir logs and records a directory that midge must not serve, change or remove.
func (c *Catalog) recordIgnoredDir(dir, why string) {
	c.srv.log.Warnf("JetStream account %q: %s %s and is left alone", c.account, dir, why)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ignoredDirs[dir] = why
}

// IgnoredDirs returns the directories that midge leaves alone, in order, each as its path, a space, and the reason.
func (c *Catalog) IgnoredDirs() (list []string) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, dir := range slices.Sorted(maps.Keys(c.ignoredDirs)) {
		list = append(list, dir+" "+c.ignoredDirs[dir])
	}
	return list
}
