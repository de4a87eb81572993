package natsstore

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash"
	"io"
	"io/fs"
	"sort"

	"github.com/midge-nats/midge/jetstream/store"
)

// index is the content of index.db, which a stream has since 2.10: a magic byte, a version,
//
//	uvarint messages, bytes, first sequence; varint first time B; uvarint last sequence; varint last time
//	uvarint subjects; each: uvarint length, subject, uvarint messages, first block, [last block]
//	uvarint blocks; each: uvarint number, bytes, first sequence; varint first time-B;
//	    uvarint last sequence; varint last time-B; uvarint deleted; [with TTL]; [scheduled]; [sequence set]
//	uvarint number of the last block, 8 bytes checksum of its last record
//
// and 8 bytes checksum of everything before. The per-block indexes of 2.9 have the same information for one
// block.
type index struct {
	messages, first, last uint64
	lastTime              int64
	blocks                []span
	deleted               seqSet
	lastBlock             uint64
	lastSum               [sumBytes]byte
}

// span is the range of live sequences of a block.
type span struct{ first, last uint64 }

const (
	indexMagic   = 11
	setMagic     = 22
	indexVersion = 4 // the newest known
	maxSealed    = 1 << 30
)

var errIndex = errors.New("index is malformed")

// covers reports whether a record is not newer than the index, which then decides whether it is live.
func (x *index) covers(m *store.Record) bool {
	return x != nil && m.Seq <= x.last && m.Time <= x.lastTime
}

// live reports whether the index has a message.
func (x *index) live(seq uint64) bool {
	i := sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].last >= seq })
	return i < len(x.blocks) && seq >= x.blocks[i].first && !x.deleted.has(seq)
}

// readIndex reads index.db, nil if there is none that verifies.
func readIndex(dir fs.FS, file, stream string, s *seal) *index {
	var plain io.Reader
	if s != nil { // it can only be opened as a whole
		b, err := readFile(dir, file, maxSealed)
		if err != nil || len(b) < sumBytes || !sealedIndexVerifies(b, stream) {
			return nil
		}
		if b, err = s.open(b[:len(b)-sumBytes]); err != nil {
			return nil
		}
		plain = bytes.NewReader(b)
	} else {
		f, err := dir.Open(file)
		if err != nil {
			return nil
		}
		defer func() { _ = f.Close() }() // it was only read
		if !indexVerifies(f, stream) {
			return nil
		}
		again, err := dir.Open(file)
		if err != nil {
			return nil
		}
		defer func() { _ = again.Close() }()
		plain = again
	}
	x, err := parseIndex(bufio.NewReaderSize(plain, 1<<16), upTo(maxSealed))
	if err != nil {
		return nil
	}
	return x
}

func sealedIndexVerifies(b []byte, stream string) bool {
	return indexVerifies(bytes.NewReader(b), stream)
}

// indexVerifies reports whether the last 8 bytes are the checksum of the others.
func indexVerifies(r io.Reader, stream string) bool {
	sum := trailingSum{hash: sumOf(stream)}
	_, err := io.Copy(&sum, r)
	return err == nil && sum.verifies()
}

// trailingSum hashes all that is written to it but the checksum at the end.
type trailingSum struct {
	hash hash.Hash64
	tail []byte
}

func (t *trailingSum) Write(b []byte) (int, error) {
	t.tail = append(t.tail, b...)
	if n := len(t.tail) - sumBytes; n > 0 {
		_, _ = t.hash.Write(t.tail[:n]) // a hash never fails
		t.tail = append(t.tail[:0], t.tail[n:]...)
	}
	return len(b), nil
}

func (t *trailingSum) verifies() bool {
	return len(t.tail) == sumBytes && t.hash.Sum64() == binary.LittleEndian.Uint64(t.tail)
}

// numbers reads varints and remembers the first error.
type numbers struct {
	*bufio.Reader
	reserve reserver
	err     error
}

// reserver returns an error if the parser may not allocate that many more bytes.
type reserver func(bytes int) error

// upTo returns a reserver with a limit in bytes.
func upTo(limit int) reserver {
	return func(n int) error {
		if limit -= n; limit < 0 {
			return errTooLarge
		}
		return nil
	}
}

// add adds a sequence to a set.
func (n *numbers) add(into *seqSet, seq uint64) {
	before := into.bytes
	if into.add(seq); into.bytes > before && n.err == nil {
		n.err = n.reserve(into.bytes - before)
	}
}

func (n *numbers) uint() uint64 {
	if n.err != nil {
		return 0
	}
	var v uint64
	v, n.err = binary.ReadUvarint(n)
	return v
}

func (n *numbers) int() int64 {
	if n.err != nil {
		return 0
	}
	var v int64
	v, n.err = binary.ReadVarint(n)
	return v
}

func (n *numbers) full(b []byte) {
	if n.err == nil {
		_, n.err = io.ReadFull(n, b)
	}
}

func parseIndex(r *bufio.Reader, reserve reserver) (*index, error) {
	n := &numbers{Reader: r, reserve: reserve}
	var head [2]byte
	n.full(head[:])
	version := head[1]
	if n.err != nil || head[0] != indexMagic || version < 1 || version > indexVersion {
		return nil, errIndex
	}
	x := new(index)
	x.messages = n.uint()
	n.uint() // bytes
	x.first = n.uint()
	base := n.int()
	x.last = n.uint()
	x.lastTime = n.int()
	for subjects := n.uint(); subjects > 0 && n.err == nil; subjects-- {
		length := n.uint()
		if length > 1<<16 {
			return nil, errIndex
		}
		if n.err == nil {
			_, n.err = n.Discard(int(length))
		}
		messages := n.uint()
		n.uint() // first block
		if version >= 4 || messages > 1 {
			n.uint() // last block
		}
	}
	for blocks := n.uint(); blocks > 0 && n.err == nil; blocks-- {
		n.uint() // number
		n.uint() // bytes
		s := span{first: n.uint()}
		n.int() // first time
		s.last = n.uint()
		n.int() // last time
		deleted := n.uint()
		for v := byte(2); v <= min(version, 3); v++ {
			n.uint() // with TTL, scheduled
		}
		if deleted > 0 {
			n.set(&x.deleted)
		}
		if s.last >= s.first && n.err == nil { // not empty
			if k := len(x.blocks); k > 0 && x.blocks[k-1].last >= s.first {
				return nil, errIndex
			}
			x.blocks, n.err = append(x.blocks, s), reserve(16)
		}
	}
	_ = base // times are in the records
	x.lastBlock = n.uint()
	n.full(x.lastSum[:])
	if n.err != nil {
		return nil, errIndex
	}
	return x, nil
}

// set reads a sequence set: a magic byte, a version, the number of nodes and of
// sequences, 4 bytes each; each node: 8 bytes base, a bitmap of 32 words (64 in
// version 1), 2 bytes to skip.
func (n *numbers) set(into *seqSet) {
	var head [10]byte
	n.full(head[:])
	words := 32
	if head[1] == 1 {
		words = 64
	}
	if n.err == nil && head[0] != setMagic {
		n.err = errIndex
	}
	node := make([]byte, 8+8*words+2)
	for nodes := binary.LittleEndian.Uint32(head[2:]); nodes > 0 && n.err == nil; nodes-- {
		n.full(node)
		if n.err != nil {
			return
		}
		base := binary.LittleEndian.Uint64(node)
		for w := range words {
			bits := binary.LittleEndian.Uint64(node[8+8*w:])
			for b := uint64(0); bits != 0; b, bits = b+1, bits>>1 {
				if bits&1 != 0 {
					n.add(into, base+64*uint64(w)+b)
				}
			}
		}
	}
}

// parseBlockIndex reads the index that 2.9 keeps of one block: a magic byte, a version,
//
//	uvarint messages, bytes, first sequence; varint first time; uvarint last sequence;
//	varint last time; uvarint deleted; 8 bytes checksum of the block's last record
//
// and the deleted sequences, as differences to the first, or, since 2.10, as a set.
func parseBlockIndex(r io.Reader, reserve reserver) (*index, error) {
	n := &numbers{Reader: bufio.NewReader(r), reserve: reserve}
	var head [2]byte
	n.full(head[:])
	if n.err != nil || head[0] != setMagic || head[1] < 1 || head[1] > 2 {
		return nil, errIndex
	}
	x := new(index)
	x.messages = n.uint()
	n.uint() // bytes
	x.first = n.uint()
	n.int() // first time
	x.last = n.uint()
	x.lastTime = n.int()
	deleted := n.uint()
	n.full(x.lastSum[:])
	if n.err != nil {
		return nil, errIndex
	}
	if head[1] == 2 && deleted > 0 {
		n.set(&x.deleted)
		if n.err != nil {
			return nil, errIndex
		}
	}
	for ; head[1] == 1 && deleted > 0; deleted-- {
		d := n.uint()
		if n.err != nil { // there can be fewer
			break
		}
		if n.add(&x.deleted, x.first+d); n.err != nil {
			return nil, n.err
		}
	}
	if x.last >= x.first {
		x.blocks = []span{{x.first, x.last}}
	}
	return x, nil
}
