package memory

import (
	"slices"
	"sort"
	"time"

	"github.com/midge-nats/midge/internal/store/subjects"
)

// messagesPerBlock is how many sequences a block covers.
const messagesPerBlock = 1024

// block holds the messages of messagesPerBlock consecutive sequences. Its size follows their number, because a key that
// is rarely written may be all that is left of it.
type block struct {
	numLive int
	msgs    []message // in the order of their sequences, with some that have been removed
}

// message is one entry of a block. Its data is nil if it has been removed.
type message struct {
	data       []byte // subject, header, payload
	time       int64
	ttl        time.Duration
	subjectID  subjects.ID
	headerLen  uint32
	subjectLen uint16
	offset     uint16 // of its sequence in the block
}

func (m *message) size() uint64 { return 16 + uint64(len(m.data)) }

// search returns the index of the first entry whose offset is at least that of seq.
func (b *block) search(seq uint64) int {
	offset := int(seq % messagesPerBlock)
	i := max(offset-int(b.msgs[0].offset), 0)
	if i == 0 || (i < len(b.msgs) && int(b.msgs[i].offset) == offset) { // no entry is missing before it
		return i
	}
	return sort.Search(min(i, len(b.msgs)), func(i int) bool { return int(b.msgs[i].offset) >= offset })
}

// from returns the entries from seq on. b may be nil.
func (b *block) from(seq uint64) []message {
	if b == nil {
		return nil
	}
	return b.msgs[b.search(seq):]
}

// find returns the message with the given sequence, or nil. b may be nil.
func (b *block) find(seq uint64) *message {
	if rest := b.from(seq); len(rest) > 0 && uint64(rest[0].offset) == seq%messagesPerBlock && rest[0].data != nil {
		return &rest[0]
	}
	return nil
}

// addToBlock stores m under a sequence that is above all others.
func (s *Store) addToBlock(seq uint64, m message) {
	number := seq / messagesPerBlock
	b := s.blocks[number]
	if b == nil {
		b = new(block)
		if previous := s.blocks[number-1]; previous != nil { // growing step by step would allocate thrice as much
			b.msgs = make([]message, 0, previous.numLive)
		}
		s.blocks[number] = b
	}
	m.offset = uint16(seq % messagesPerBlock)
	b.msgs = append(b.msgs, m)
	b.numLive++
}

// removeFromBlock removes m, which is the message with the given sequence. Pointers into its block become invalid.
func (s *Store) removeFromBlock(seq uint64, m *message) {
	number := seq / messagesPerBlock
	b := s.blocks[number]
	m.data = nil
	b.numLive--
	switch {
	case b.numLive == 0:
		delete(s.blocks, number)
	case seq == s.firstLiveSeq && b.numLive > 8: // a limit or a queue is likely to remove the others too
	case len(b.msgs) > 3*b.numLive+8:
		b.msgs = slices.DeleteFunc(b.msgs, func(m message) bool { return m.data == nil })
		if cap(b.msgs) > 4*b.numLive+32 {
			b.msgs = slices.Clone(b.msgs)
		}
	}
}
