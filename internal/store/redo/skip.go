package redo

import (
	"encoding/binary"
	"fmt"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// SkipName is the name of the metadata (see package metafile) that tells a store how many sequences the unreadable part
// of a log may have held. It applies while the given segment is the store's newest; the next segment begins after those
// sequences.
//
//	| segment | count |    little endian
//	  8         8
const SkipName = "redo-skip"

// ReadSkip returns the number of sequences that the store in dir must skip after the given segment.
func ReadSkip(fs vfs.FS, dir string, segment uint64) (uint64, error) {
	m, err := metafile.Read(fs, dir, SkipName)
	switch {
	case err != nil:
		return 0, err
	case len(m.Data) != 16:
		return 0, fmt.Errorf("metadata %s: %w", SkipName, store.ErrMeta)
	case binary.LittleEndian.Uint64(m.Data) != segment:
		return 0, nil
	}
	return binary.LittleEndian.Uint64(m.Data[8:]), nil
}

// writeSkip durably records that the store in dir must skip at least count sequences after the given segment.
func writeSkip(fs vfs.FS, dir string, segment, count uint64) error {
	earlier, _ := ReadSkip(fs, dir, segment) // usually there is no such file yet
	le := binary.LittleEndian
	return metafile.Write(fs, dir, SkipName, le.AppendUint64(le.AppendUint64(nil, segment), max(count, earlier)))
}
