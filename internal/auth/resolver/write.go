package resolver

import (
	"fmt"
	"io"

	"github.com/midge-nats/midge/internal/base/atomicfile"
)

// write replaces a token's file so that a crash at any point leaves the old file or the new one.
func (d *Dir) write(path, token string) error {
	err := atomicfile.Replace(path, tempPrefix, 0o600, func(w io.Writer) error {
		_, err := io.WriteString(w, token)
		return err
	})
	if err != nil {
		return fmt.Errorf("jwt directory: %w", err)
	}
	return nil
}

// syncDir makes the changes to a directory's entries durable.
func (d *Dir) syncDir() error {
	if err := atomicfile.SyncDir(d.settings.Dir); err != nil {
		return fmt.Errorf("jwt directory: %w", err)
	}
	return nil
}
