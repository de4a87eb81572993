package file

import (
	"encoding/binary"

	"github.com/midge-nats/midge/jetstream/store"
)

// A memory stream with replicas is kept in a file store, but its messages count as in memory: for its
// state, its limits and its account (Options.MemorySizes). The totals stay those of a file stream,
// since replicas compare them with earlier versions, and are converted where they are shown or
// limited. That takes the number of messages with headers. It may be too low, for segments that an
// earlier version has written or that were damaged, so nothing but sizes may depend on it.

// What a file stream counts in addition, for each message and for each header block. [J-25]
var (
	messageOverhead = store.FileMsgBytes(0, 0, 0) - store.MemoryMsgBytes(0, 0, 0)
	headerOverhead  = store.FileMsgBytes(0, 1, 0) - store.MemoryMsgBytes(0, 1, 0) - messageOverhead
)

// accountedSize returns what a message counts for, given its size in a file stream.
func (s *Store) accountedSize(size uint64, hasHeader bool) uint64 {
	if !s.opt.MemorySizes {
		return size
	}
	return size - min(size, messageOverhead+headerOverhead*bit(hasHeader))
}

// accountedLocked returns the totals that are shown, and compared with limits.
func (s *Store) accountedLocked() store.Totals {
	t := s.totals
	if s.opt.MemorySizes {
		t.Bytes -= min(t.Bytes, messageOverhead*t.Messages+headerOverhead*s.withHeaders)
	}
	return t
}

// setWithHeadersLocked sets how many live messages of a segment have headers.
func (s *Store) setWithHeadersLocked(g *segment, n uint64) {
	s.withHeaders += n - g.withHeaders
	g.withHeaders = n
}

// appendWithHeadersLocked appends the optional end of a checkpoint, which only such stores have.
func (s *Store) appendWithHeadersLocked(b []byte) []byte {
	if !s.opt.MemorySizes || s.withHeaders == 0 {
		return b
	}
	for _, g := range s.segs {
		b = binary.AppendUvarint(b, g.withHeaders)
	}
	return b
}

// decodeWithHeaders reads what appendWithHeadersLocked has written, if the checkpoint has it.
func (s *Store) decodeWithHeaders(v *store.Varints, table []*segment) {
	if len(v.Rest) == 0 {
		return
	}
	for _, g := range table {
		s.setWithHeadersLocked(g, min(v.Uint(), g.live))
	}
}
