package redo

import (
	"errors"
	"io"
	"path"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// storeFiles is what a store's directory holds after a crash.
type storeFiles struct {
	names   []string
	headers []format.Header // the valid segment headers, oldest first
}

func readStoreFiles(fs vfs.FS, dir string) (s storeFiles, err error) {
	s.names, err = fs.List(dir)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return s, err
	}
	for _, name := range s.names {
		if _, ok := format.ParseName(name, format.SegmentSuffix); !ok || format.IsGuardName(name) {
			continue
		}
		f, err := fs.Open(path.Join(dir, name))
		if err != nil {
			return s, err
		}
		h, valid, err := readSegmentHeader(f)
		err = errors.Join(err, f.Close())
		if err != nil {
			return s, err
		}
		if valid {
			s.headers = append(s.headers, h)
		}
	}
	return s, nil
}

func readSegmentHeader(f vfs.File) (h format.Header, valid bool, err error) {
	b := make([]byte, format.DataStart)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return h, false, err
	}
	h, _, err = format.DecodeHeader(b)
	return h, err == nil, nil
}

func (s *storeFiles) has(name string) bool { return slices.Contains(s.names, name) }

// newest returns the header of the newest segment, or the zero header if there is none.
func (s *storeFiles) newest() format.Header {
	if len(s.headers) == 0 {
		return format.Header{}
	}
	return s.headers[len(s.headers)-1]
}

// lacks reports whether the store should have a segment, but its file is missing or has no valid header.
func (s *storeFiles) lacks(id uint64) bool {
	if slices.ContainsFunc(s.headers, func(h format.Header) bool { return h.ID <= id && id <= h.Last }) {
		return false
	}
	// A store removes a segment only after it has written a checkpoint, and never removes its newest one.
	return s.has(format.SegmentName(id)) || id > s.newest().Last || !s.has(format.CheckpointName)
}
