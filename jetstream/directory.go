package jetstream

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// StoredAccounts lists the accounts that have streams on disk. It omits accounts whose names are too long to be used
// as directory names.
func (e *Engine) StoredAccounts() []string { return layout.ListAccounts(e.opts.FS, e.dir()) }

// discardStream removes the files of a deleted or half-created stream, whose store must be closed. A crash during the
// removal leaves either the whole stream, or leftover files that are removed at the next startup.
func (acc *account) discardStream(s *stream.Stream) error {
	if s.Dir == "" {
		return nil
	}
	return acc.ignoreForeignFilesError(s.Dir, layout.DiscardStream(acc.engine.opts.FS, s.Dir))
}

// removeStreamDir removes the directory of a deleted or incomplete stream. Files that midge did not create are kept
// and reported.
func (acc *account) removeStreamDir(dir string) error {
	return acc.ignoreForeignFilesError(dir, layout.ClearStreamDir(acc.engine.opts.FS, dir, layout.RestoringFile, layout.DeletedFile))
}

// ignoreForeignFilesError filters err, the result of clearing dir. If err only says that dir contains files that midge
// did not create, ignoreForeignFilesError logs that and returns nil. Other errors are returned unchanged.
func (acc *account) ignoreForeignFilesError(dir string, err error) error {
	if errors.Is(err, layout.ErrOtherFiles) {
		acc.recordIgnoredDir(dir, layout.ErrOtherFiles.Error())
		return nil
	}
	return err
}

// recordIgnoredDir logs and records a directory that midge must not serve, change or remove.
func (acc *account) recordIgnoredDir(dir, why string) {
	acc.engine.log.Warnf("JetStream account %q: %s %s and is left alone", acc.name, dir, why)
	acc.mu.Lock()
	defer acc.mu.Unlock()
	acc.ignoredDirs = append(acc.ignoredDirs, dir+" "+why)
}

var errMemoryOnly = errors.New("the server has no directory that it can write to: use memory storage, or set store_dir")

// chooseStreamDir returns an unused directory for a new stream. It also avoids collisions on case-insensitive file
// systems.
func (acc *account) chooseStreamDir(streamName string) (dir string, err error) {
	if acc.engine.opts.MemoryOnly {
		return "", errMemoryOnly
	}
	return layout.FindFreeDir(acc.engine.opts.FS, acc.directory(), streamName, func(name string) bool {
		return acc.anyStream(func(s *stream.Stream) bool { return strings.EqualFold(name, path.Base(s.Dir)) })
	})
}

// directory returns the account's directory. Accounts whose names differ only in case get distinct directories
// on every file system.
func (acc *account) directory() string {
	acc.dirOnce.Do(func() {
		e := acc.engine
		// The error is ignored because the parent directory may not exist yet.
		names, _ := e.opts.FS.List(e.dir())
		owner, _ := e.dirOwners.LoadOrStore(strings.ToLower(layout.FileName(acc.name)), acc.name)
		name := layout.AccountDir(names, acc.name)
		if owner != acc.name && !slices.Contains(names, name) {
			name = layout.DistinctFileName(acc.name)
		}
		acc.dir = path.Join(e.dir(), name)
	})
	return acc.dir
}
