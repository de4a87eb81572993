package layout

import (
	"cmp"
	"fmt"
	"path"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// DirMismatchError reports that a stream's metadata names a different directory than the one it was found in. Somebody
// has renamed or copied the directory.
type DirMismatchError struct{ Stream, DirName string }

// Error implements error.
func (e *DirMismatchError) Error() string {
	return fmt.Sprintf("the configuration is that of stream %q, whose directory is called %q", e.Stream, e.DirName)
}

// ReadStream reads the metadata of the stream in dir, and checks that this server can serve the stream from that
// directory. If the error is a DirMismatchError, the metadata is returned as well. The boolean result reports whether
// one of the metadata file's two generations (see package metafile) is damaged.
func ReadStream(fs vfs.FS, dir string) (meta *StreamFileMeta, damaged bool, err error) {
	meta, damaged, err = ReadStreamFile(fs, dir)
	if err != nil {
		return nil, damaged, err
	}
	if dirName := cmp.Or(meta.DirName, meta.Name); dirName != path.Base(dir) {
		return meta, damaged, &DirMismatchError{meta.Name, dirName}
	}
	if level := api.RequiredLevel(meta.Config.Metadata); level > api.Level {
		return nil, damaged, fmt.Errorf("unsupported - required API level: %d, current API level: %d", level, api.Level)
	}
	return meta, damaged, nil
}
