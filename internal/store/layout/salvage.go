package layout

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// SalvageSubjects extracts a stream's subjects from its metadata file, even if the file fails its checksum. The
// result may be wrong, so it is used only to reject publishes to an offline stream.
func SalvageSubjects(fs vfs.FS, dir string) []string {
	for _, stored := range metafile.ReadUnverified(fs, dir, StreamFile) {
		text, _ := unseal(fs, stored) // nothing can be salvaged from what does not decrypt
		_, list, ok := bytes.Cut(text, []byte(`"subjects":`))
		if !ok {
			continue
		}
		var subjects []string
		if json.NewDecoder(bytes.NewReader(list)).Decode(&subjects) == nil {
			return subjects
		}
	}
	return nil
}

// Quarantine gives a directory a name that no stream can have, and returns the new path. It is not an error if the
// directory does not exist.
func Quarantine(fs vfs.FS, dir string) (newDir string, err error) {
	newDir = dir + quarantineMark + strconv.FormatInt(time.Now().UnixNano(), 36)
	if err := fs.Rename(dir, newDir); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return "", err
	}
	return newDir, nil
}
