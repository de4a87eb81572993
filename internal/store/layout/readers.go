package layout

import (
	"errors"
	"path"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ConsumerDeletionsFile is a file that lists the consumers that an account still has to delete. The account's mirrors
// and sources created these consumers on their origin streams, in order to read messages. The file is in ReadersPart,
// outside the stream directories, and is named after the account's directory.
type ConsumerDeletionsFile struct {
	FS         vfs.FS
	StoreDir   string
	AccountDir func() string // returns the directory of the account's streams
}

// Load returns the saved data, or nil if there is none.
func (f ConsumerDeletionsFile) Load() ([]byte, error) {
	dir, err := FindPart(f.FS, f.StoreDir, ReadersPart)
	if err != nil {
		return nil, err
	}
	m, err := metafile.Read(f.FS, dir, path.Base(f.AccountDir()))
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	}
	return m.Data, err
}

// Save replaces the file's content with text, or removes the file if text is empty.
func (f ConsumerDeletionsFile) Save(text []byte) error {
	dir, err := FindPart(f.FS, f.StoreDir, ReadersPart)
	if err != nil {
		return err
	}
	if len(text) == 0 {
		return metafile.Remove(f.FS, dir, path.Base(f.AccountDir()))
	}
	return metafile.Write(f.FS, dir, path.Base(f.AccountDir()), text)
}
