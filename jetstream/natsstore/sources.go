package natsstore

import (
	"encoding/binary"
	"errors"
	"io/fs"

	"github.com/midge-nats/midge/jetstream/store"
)

// Source is the position up to which a stream has sourced another one.
type Source struct {
	// Name is that of the other stream, with filters and destinations as they are in the
	// header Nats-Stream-Source.
	Name string
	Seq  uint64
}

// sourcesFile has the positions of sources since 2.15, also when none of their messages
// is left:
//
//	0         1        9                 17
//	+---------+--------+-----------------+------------------------------------------------+
//	| version | number | last sequence+1 | each: uvarint length, name, uvarint sequence,  |
//	+---------+--------+-----------------+       uvarint length, identity of the original |
//	  1         8        8
const (
	sourcesFile    = "sources.db"
	sourcesVersion = 1
)

// readSources reads sources.db. Damage only gets a note: the headers of the remaining messages have the same
// information.
func (s *Stream) readSources() {
	b, err := readFile(s.dir, sourcesFile, maxMeta)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		s.Sources, s.SourcesUntil, err = parseSources(b)
	}
	if err != nil {
		s.note("%s: %v", sourcesFile, err)
	}
}

var errSources = errors.New("positions of sources are malformed")

func parseSources(b []byte) (list []Source, until uint64, err error) {
	const head = 1 + 8 + 8
	if len(b) < head || b[0] != sourcesVersion {
		return nil, 0, errSources
	}
	number, v := binary.LittleEndian.Uint64(b[1:]), store.Varints{Rest: b[head:]}
	for range number {
		source := Source{Name: string(v.Bytes(v.Count(1))), Seq: v.Uint()}
		v.Bytes(v.Count(1)) // the origin's identity, which is in the headers too
		if v.Bad {
			return nil, 0, errSources
		}
		list = append(list, source)
	}
	return list, binary.LittleEndian.Uint64(b[9:]), nil
}
