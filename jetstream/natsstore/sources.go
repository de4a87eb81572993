package natsstore

import (
	"encoding/binary"
	"errors"
	"io/fs"

	"github.com/midge-nats/midge/jetstream/store"
)

// Source records how far a stream has read one of its sources.
type Source struct {
	// Name is the origin stream's name, followed by the filters and destinations as they appear in the
	// Nats-Stream-Source header.
	Name string
	Seq  uint64 // the origin's sequence of the last message read from this source
}

// sourcesFile is the file in which nats-server 2.15 and later save the positions of a stream's sources, so that a
// position survives the removal of all sourced messages:
//
//	0         1        9                 17
//	+---------+--------+-----------------+------------------------------------------------+
//	| version | count  | last sequence+1 | each: uvarint length, name, uvarint sequence,  |
//	+---------+--------+-----------------+       uvarint length, identity of the origin   |
//	  1         8        8
const (
	sourcesFile    = "sources.db"
	sourcesVersion = 1
)

// readSources reads sources.db, which records how far the stream has read each source. Damage to the file only adds a
// warning to s.Notes, because the headers of the remaining sourced messages also give those positions.
func (s *Stream) readSources() {
	b, err := readFile(s.dir, sourcesFile, maxMetaBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		s.Sources, s.SourcesUntil, err = parseSources(b)
	}
	if err != nil {
		s.addNote("%s: %v", sourcesFile, err)
	}
}

var errMalformedSources = errors.New("positions of sources are malformed")

func parseSources(b []byte) (list []Source, until uint64, err error) {
	const head = 1 + 8 + 8
	if len(b) < head || b[0] != sourcesVersion {
		return nil, 0, errMalformedSources
	}
	number, v := binary.LittleEndian.Uint64(b[1:]), store.Varints{Rest: b[head:]}
	for range number {
		source := Source{Name: string(v.Bytes(v.Count(1))), Seq: v.Uint()}
		// Skip the field that identifies the origin stream. The headers of the sourced messages have the same
		// information.
		v.Bytes(v.Count(1))
		if v.Bad {
			return nil, 0, errMalformedSources
		}
		list = append(list, source)
	}
	return list, binary.LittleEndian.Uint64(b[9:]), nil
}
