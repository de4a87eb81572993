package jetstream

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// Stored lists the accounts that have streams on disk, except those whose names are too long for a
// folder.
func (e *Engine) Stored() []string { return layout.Accounts(e.opts.FS, e.dir()) }

// discardStream removes the files of a deleted or half-created stream, whose store is closed. A
// crash leaves either the whole stream or remains that the next start removes.
func (t *tenant) discardStream(s *stream.Stream) error {
	if s.Dir == "" {
		return nil
	}
	return t.keepForeign(s.Dir, layout.Discard(t.engine.opts.FS, s.Dir))
}

// clearFolder removes the folder of a deleted or incomplete stream. Files that midge did not create
// are kept and reported.
func (t *tenant) clearFolder(dir string) error {
	return t.keepForeign(dir, layout.Clear(t.engine.opts.FS, dir, layout.RestoringFile, layout.DeletedFile))
}

// keepForeign returns the error of clearing a directory, except that files of others are only reported.
func (t *tenant) keepForeign(dir string, err error) error {
	if errors.Is(err, layout.ErrForeign) {
		t.noteForeign(dir, layout.ErrForeign.Error())
		return nil
	}
	return err
}

// noteForeign logs and records a folder that midge must not serve, change or remove.
func (t *tenant) noteForeign(dir, why string) {
	t.engine.log.Warnf("JetStream account %q: %s %s and is left alone", t.name, dir, why)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.foreign = append(t.foreign, dir+" "+why)
}

// findFolder returns an unused folder for a new stream. It also avoids collisions on
// case-insensitive file systems.
func (t *tenant) findFolder(streamName string) (dir string, err error) {
	return layout.FreeFolder(t.engine.opts.FS, t.folder(), streamName, func(name string) bool {
		return t.anyStream(func(s *stream.Stream) bool { return strings.EqualFold(name, path.Base(s.Dir)) })
	})
}

// folder returns the account's folder. Accounts whose names differ only in case get distinct
// folders on every file system.
func (t *tenant) folder() string {
	t.findDir.Do(func() {
		e := t.engine
		names, _ := e.opts.FS.List(e.dir()) // there may be none yet
		owner, _ := e.folders.LoadOrStore(strings.ToLower(layout.FileName(t.name)), t.name)
		name := layout.AccountFolder(names, t.name)
		if owner != t.name && !slices.Contains(names, name) {
			name = layout.DistinctFileName(t.name)
		}
		t.dir = path.Join(e.dir(), name)
	})
	return t.dir
}
