package resolver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// write replaces a token's file so that a crash at any point leaves the old file or the new one: it writes and
// syncs a temporary file, renames it, and syncs the directory.
func (d *Dir) write(id, token string) (err error) {
	f, err := os.CreateTemp(d.settings.Dir, tempPrefix)
	if err != nil {
		return fmt.Errorf("jwt directory: %w", err)
	}
	name := f.Name()
	defer func() {
		if err != nil && !errors.Is(err, errCrash) {
			err = fmt.Errorf("jwt directory: %w", errors.Join(err, f.Close(), os.Remove(name)))
		}
	}()
	if err := d.stepHook("created"); err != nil {
		return err
	}
	half := len(token) / 2
	if _, err := f.WriteString(token[:half]); err != nil {
		return err
	}
	if err := d.stepHook("half written"); err != nil {
		return err
	}
	if _, err := f.WriteString(token[half:]); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := d.stepHook("written"); err != nil {
		return err
	}
	if err := os.Rename(name, d.path(id)); err != nil {
		return err
	}
	if err := d.stepHook("renamed"); err != nil {
		return err
	}
	return errors.Join(f.Close(), d.syncDir())
}

// errCrash is returned by Dir.stepHook in tests to simulate a crash: write stops without removing its temporary file.
var errCrash = errors.New("crash")

// syncDir makes the changes to a directory's entries durable.
func (d *Dir) syncDir() error {
	f, err := os.Open(filepath.Clean(d.settings.Dir))
	if err != nil {
		return fmt.Errorf("jwt directory: %w", err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("jwt directory: %w", err)
	}
	return nil
}
