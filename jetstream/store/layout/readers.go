package layout

import (
	"errors"
	"path"

	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ReadersFile keeps which consumers of other streams an account still has to delete. It is
// in a folder beside those of streams, under the name of the account's.
type ReadersFile struct {
	FS     vfs.FS
	Dir    string
	Folder func() string // returns that of the account's streams
}

// Load returns what was saved, nil for nothing.
func (f ReadersFile) Load() ([]byte, error) {
	m, err := metafile.Read(f.FS, f.Dir, path.Base(f.Folder()))
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	}
	return m.Data, err
}

// Save replaces it, or removes it if text is empty.
func (f ReadersFile) Save(text []byte) error {
	if len(text) == 0 {
		return metafile.Remove(f.FS, f.Dir, path.Base(f.Folder()))
	}
	return metafile.Write(f.FS, f.Dir, path.Base(f.Folder()), text)
}
