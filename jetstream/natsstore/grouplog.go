package natsstore

import (
	"encoding/binary"
	"io/fs"
	"path"
	"strings"

	"github.com/midge-nats/midge/jetstream/store"
)

// The servers of a nats-server cluster keep a Raft log for each replicated stream, and one for the meta group. Each
// log is in _js_/<group>/ below the directory of the system account. A log is stored like a stream whose messages
// have no subject, and whose sequences are the log indexes. The payload of each message has this layout, with sizes
// in bytes and integers in little endian:
//
//	leader 8 | term 8 | commit index 8 | previous term 8 | previous index 8 | count 2 | entries
//
// Each entry consists of its length (4 bytes), its kind (1 byte) and its data. The length covers the kind and the
// data.
const (
	groupsDir         = "_js_"
	metaGroup         = "_meta_"
	logHeaderBytes    = 5*8 + 2 // size of the fields before the entries
	stateMachineEntry = 0       // entry kind for state machine commands; the other kinds concern membership
	snapsDir          = "snapshots"
	snapPrefix        = "snap."
)

// groupLog is the log of a nats-server Raft group, together with the group's newest snapshot.
type groupLog struct {
	*Stream
	term, index uint64 // position of the newest entry
	snapIndex   uint64 // index of the last entry that the snapshot covers
	snapshot    []byte // nil if there is no snapshot
}

// openGroupLog opens the log of the named Raft group. dir is the directory that contains all groups.
func openGroupLog(dir fs.FS, group string, keys Keys) (*groupLog, error) {
	sub, err := fs.Sub(dir, group)
	if err != nil {
		return nil, err
	}
	s, err := openDir(sub, Ref{group, group}, keys)
	if err != nil {
		return nil, err
	}
	g := &groupLog{Stream: s}
	return g, g.readSnapshot(sub)
}

// readSnapshot loads the newest snapshot that has a valid checksum. A snapshot file has this layout, with sizes in
// bytes:
//
//	term 8 | index 8 | length 4, members | data | checksum 8
func (g *groupLog) readSnapshot(dir fs.FS) error {
	files, err := fs.ReadDir(dir, snapsDir)
	if err != nil {
		return nil //nolint:nilerr // the group has no snapshot yet
	}
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), snapPrefix) {
			continue
		}
		b, err := readFile(dir, path.Join(snapsDir, f.Name()), maxMetaBytes)
		if err != nil {
			return err
		}
		if len(b) < 20+checksumBytes {
			continue
		}
		sum := newChecksum(g.Name)
		body := b[:len(b)-checksumBytes]
		_, _ = sum.Write(body) // a hash never fails
		term := binary.LittleEndian.Uint64(b)
		index := binary.LittleEndian.Uint64(b[8:])
		members := uint64(binary.LittleEndian.Uint32(b[16:]))
		if sum.Sum64() != binary.LittleEndian.Uint64(b[len(body):]) || members > uint64(len(body)-20) || index < g.snapIndex {
			continue
		}
		g.snapIndex, g.snapshot = index, body[20+members:]
		g.advanceTo(term, index)
	}
	return nil
}

func (g *groupLog) advanceTo(term, index uint64) {
	if index >= g.index {
		g.term, g.index = term, index
	}
}

// eachEntry calls f for each state machine entry that follows the snapshot.
func (g *groupLog) eachEntry(f func(entry []byte) error) error {
	return g.Visit(0, &Visitor{
		Message: func(m *store.Record) error {
			b := m.Payload
			if len(b) < logHeaderBytes {
				return nil
			}
			g.advanceTo(binary.LittleEndian.Uint64(b[8:]), m.Seq)
			if m.Seq <= g.snapIndex {
				return nil
			}
			n := binary.LittleEndian.Uint16(b[logHeaderBytes-2:])
			for b = b[logHeaderBytes:]; n > 0 && len(b) >= 5; n-- {
				size := uint64(binary.LittleEndian.Uint32(b))
				if size < 1 || size > uint64(len(b)-4) {
					break
				}
				kind, data := b[4], b[5:4+size]
				b = b[4+size:]
				if kind != stateMachineEntry || len(data) == 0 {
					continue
				}
				if err := f(data); err != nil {
					return err
				}
			}
			return nil
		},
		Deleted: func(uint64) error { return nil },
		Block:   func(int, uint64, int64) error { return nil },
	})
}
