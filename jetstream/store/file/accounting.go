package file

import (
	"encoding/binary"

	"github.com/midge-nats/midge/jetstream/store"
)

// A replicated memory stream is kept in a file store, but its state, its limits and its account usage must count
// message sizes as a memory stream does (Options.MemorySizes). Internally the store still keeps the totals of a file
// stream, because a replica's totals must match those of replicas that run earlier versions of midge. The totals are
// converted wherever they are reported or compared with limits.
//
// The conversion needs the number of messages that have headers. That number may be too low for segments that were
// damaged or written by an earlier version, so nothing but this conversion may rely on it.

// A file stream counts more bytes for a message than a memory stream does. These are the differences for each message
// and for each header block. [J-25]
var (
	messageOverhead = store.FileMsgBytes(0, 0, 0) - store.MemoryMsgBytes(0, 0, 0)
	headerOverhead  = store.FileMsgBytes(0, 1, 0) - store.MemoryMsgBytes(0, 1, 0) - messageOverhead
)

// accountedSize returns how many bytes a message counts toward this stream's state and limits. The size argument is the
// result of store.FileMsgBytes for the message.
func (s *Store) accountedSize(size uint64, hasHeader bool) uint64 {
	if !s.opt.MemorySizes {
		return size
	}
	return size - min(size, messageOverhead+headerOverhead*boolToUint(hasHeader))
}

// accountedTotalsLocked returns the totals that are reported in the stream's state and compared with its limits.
func (s *Store) accountedTotalsLocked() store.Totals {
	t := s.totals
	if s.opt.MemorySizes {
		t.Bytes -= min(t.Bytes, messageOverhead*t.Messages+headerOverhead*s.numWithHeaders)
	}
	return t
}

// setHeaderCountLocked sets how many live messages of a segment have headers.
func (s *Store) setHeaderCountLocked(g *segment, n uint64) {
	s.numWithHeaders += n - g.numWithHeaders
	g.numWithHeaders = n
}

// appendHeaderCountsLocked appends an optional section of a checkpoint: the number of messages with headers in
// each segment. Only stores with Options.MemorySizes need it.
func (s *Store) appendHeaderCountsLocked(b []byte) []byte {
	for _, g := range s.segs {
		b = binary.AppendUvarint(b, g.numWithHeaders)
	}
	return b
}

// decodeHeaderCounts decodes the section written by appendHeaderCountsLocked, if the checkpoint has one.
func (s *Store) decodeHeaderCounts(v *store.Varints, table []*segment) {
	if len(v.Rest) == 0 {
		return
	}
	for _, g := range table {
		s.setHeaderCountLocked(g, min(v.Uint(), g.numLive))
	}
}
