package layout

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// SalvageSubjects finds the subjects of a stream in its configuration, even if
// that does not verify: they are only used to refuse.
func SalvageSubjects(fs vfs.FS, dir string) []string {
	for _, text := range metafile.Salvage(fs, dir, StreamFile) {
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

// Quarantine gives a folder, if it is there, a name that no stream's has, and returns that.
func Quarantine(fs vfs.FS, dir string) (aside string, err error) {
	aside = dir + quarantineMark + strconv.FormatInt(time.Now().UnixNano(), 36)
	if err := fs.Rename(dir, aside); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return "", err
	}
	return aside, nil
}
