package layout

import (
	"cmp"
	"fmt"
	"path"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// OtherDirError is the error for a folder that holds the stream of another folder:
// somebody has renamed or copied it.
type OtherDirError struct{ Stream, Folder string }

// Error implements error.
func (e *OtherDirError) Error() string {
	return fmt.Sprintf("the configuration is that of stream %q, whose folder is called %q", e.Stream, e.Folder)
}

// ReadStream reads what is written down about the stream in a folder, and checks that it can be
// served from there: an OtherDirError comes with what was read. It reports whether one of the two
// copies of that is damaged.
func ReadStream(fs vfs.FS, dir string) (meta *PlacedMeta, damaged bool, err error) {
	if meta, damaged, err = ReadPlaced(fs, dir); err != nil {
		return nil, damaged, err
	}
	if folder := cmp.Or(meta.Folder, meta.Name); folder != path.Base(dir) {
		return meta, damaged, &OtherDirError{meta.Name, folder}
	}
	if level := api.RequiredLevel(meta.Config.Metadata); level > api.Level {
		return nil, damaged, fmt.Errorf("unsupported - required API level: %d, current API level: %d", level, api.Level)
	}
	return meta, damaged, nil
}
