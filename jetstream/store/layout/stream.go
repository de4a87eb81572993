package layout

import (
	"cmp"
	"fmt"
	"path"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// OtherDirError is the error for a directory that holds the stream of another directory:
// somebody has renamed or copied it.
type OtherDirError struct{ Stream, DirName string }

// Error implements error.
func (e *OtherDirError) Error() string {
	return fmt.Sprintf("the configuration is that of stream %q, whose folder is called %q", e.Stream, e.DirName)
}

// ReadStream reads the metadata of the stream in a directory, and checks that it can be served from there.
// With an OtherDirError it also returns what was read. It reports whether one of the metadata's two
// generations is damaged.
func ReadStream(fs vfs.FS, dir string) (meta *PlacedMeta, damaged bool, err error) {
	if meta, damaged, err = ReadPlaced(fs, dir); err != nil {
		return nil, damaged, err
	}
	if dirName := cmp.Or(meta.DirName, meta.Name); dirName != path.Base(dir) {
		return meta, damaged, &OtherDirError{meta.Name, dirName}
	}
	if level := api.RequiredLevel(meta.Config.Metadata); level > api.Level {
		return nil, damaged, fmt.Errorf("unsupported - required API level: %d, current API level: %d", level, api.Level)
	}
	return meta, damaged, nil
}
