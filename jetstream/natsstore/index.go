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

// index holds the relevant content of index.db, the index that nats-server 2.10 and later keep for each stream. The
// file consists of a magic byte, a version byte,
//
//	uvarint messages, bytes, first sequence; varint first time B; uvarint last sequence; varint last time
//	uvarint subjects; each: uvarint length, subject, uvarint messages, first block, [last block]
//	uvarint blocks; each: uvarint number, bytes, first sequence; varint first time-B;
//	    uvarint last sequence; varint last time-B; uvarint deleted; [with TTL]; [scheduled]; [sequence set]
//	uvarint number of the last block, 8 bytes checksum of its last record
//
// and an 8-byte checksum of all preceding bytes. The type is also used for the per-block indexes of nats-server 2.9,
// which have the same information for a single block.
type index struct {
	messages, first, last uint64 // number of messages; first and last sequence
	lastTime              int64
	blocks                []seqRange // the sequence range of each block that is not empty
	deleted               seqSet
	lastBlock             uint64              // number of the last block
	lastSum               [checksumBytes]byte // checksum of the last record
}

// seqRange is the range of live sequences of a block.
type seqRange struct{ first, last uint64 }

const (
	indexMagic           = 11 // first byte of index.db
	commonMagic          = 22 // first byte of a sequence set, a block index or a consumer's state file
	indexVersion         = 4  // newest version that this package can read
	maxIndexOrStateBytes = 1 << 30
)

var errMalformedIndex = errors.New("index is malformed")

// covers reports whether the record m is no newer than the index, by sequence and by time. Only then can the index
// tell whether the message is live. A nil index covers nothing.
func (x *index) covers(m *store.Record) bool {
	return x != nil && m.Seq <= x.last && m.Time <= x.lastTime
}

// isLive reports whether the index lists the message with sequence seq as not deleted.
func (x *index) isLive(seq uint64) bool {
	i := sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].last >= seq })
	return i < len(x.blocks) && seq >= x.blocks[i].first && !x.deleted.has(seq)
}

// readIndex reads index.db. It returns nil if the file is missing, malformed or fails its checksum.
func readIndex(dir fs.FS, file, stream string, s *decrypter) *index {
	var plain io.Reader
	// An encrypted index cannot be streamed: it can only be decrypted as a whole.
	if s != nil {
		b, err := readFile(dir, file, maxIndexOrStateBytes)
		if err != nil || len(b) < checksumBytes || !encryptedIndexHasValidChecksum(b, stream) {
			return nil
		}
		b, err = s.decryptFile(b[:len(b)-checksumBytes])
		if err != nil {
			return nil
		}
		plain = bytes.NewReader(b)
	} else {
		f, err := dir.Open(file)
		if err != nil {
			return nil
		}
		defer func() { _ = f.Close() }() // a close error does not matter after reading
		if !hasValidChecksum(f, stream) {
			return nil
		}
		again, err := dir.Open(file)
		if err != nil {
			return nil
		}
		defer func() { _ = again.Close() }()
		plain = again
	}
	x, err := parseIndex(bufio.NewReaderSize(plain, 1<<16), reserveMemoryUpTo(maxIndexOrStateBytes))
	if err != nil {
		return nil
	}
	return x
}

func encryptedIndexHasValidChecksum(b []byte, stream string) bool {
	return hasValidChecksum(bytes.NewReader(b), stream)
}

// hasValidChecksum reports whether the last 8 bytes of r are the checksum of all preceding bytes.
func hasValidChecksum(r io.Reader, stream string) bool {
	sum := trailingChecksumVerifier{hash: newChecksum(stream)}
	_, err := io.Copy(&sum, r)
	return err == nil && sum.isValid()
}

// trailingChecksumVerifier is an io.Writer that verifies data which ends in its own checksum. It hashes all bytes
// except the last 8, which it keeps in tail.
type trailingChecksumVerifier struct {
	hash hash.Hash64
	tail []byte // the last 8 bytes written so far
}

func (t *trailingChecksumVerifier) Write(b []byte) (int, error) {
	t.tail = append(t.tail, b...)
	if n := len(t.tail) - checksumBytes; n > 0 {
		_, _ = t.hash.Write(t.tail[:n]) // a hash never fails
		t.tail = append(t.tail[:0], t.tail[n:]...)
	}
	return len(b), nil
}

func (t *trailingChecksumVerifier) isValid() bool {
	return len(t.tail) == checksumBytes && t.hash.Sum64() == binary.LittleEndian.Uint64(t.tail)
}

// indexDecoder reads the varints of an index. It remembers the first error, after which all reads return 0.
type indexDecoder struct {
	*bufio.Reader
	reserve reserveMemoryFunc
	err     error
}

// reserveMemoryFunc is a function that a parser calls before it allocates memory. It returns an error if the parser may
// not allocate that many more bytes.
type reserveMemoryFunc func(bytes int) error

// reserveMemoryUpTo returns a reserveMemoryFunc that fails once more than limit bytes have been reserved in total.
func reserveMemoryUpTo(limit int) reserveMemoryFunc {
	return func(n int) error {
		limit -= n
		if limit < 0 {
			return errTooLarge
		}
		return nil
	}
}

// addToSet adds seq to dst, and reserves the memory by which dst has grown.
func (n *indexDecoder) addToSet(dst *seqSet, seq uint64) {
	before := dst.bytes
	dst.add(seq)
	if dst.bytes > before && n.err == nil {
		n.err = n.reserve(dst.bytes - before)
	}
}

func (n *indexDecoder) uint() uint64 {
	if n.err != nil {
		return 0
	}
	var v uint64
	v, n.err = binary.ReadUvarint(n)
	return v
}

func (n *indexDecoder) int() int64 {
	if n.err != nil {
		return 0
	}
	var v int64
	v, n.err = binary.ReadVarint(n)
	return v
}

func (n *indexDecoder) readFull(b []byte) {
	if n.err == nil {
		_, n.err = io.ReadFull(n, b)
	}
}

func parseIndex(r *bufio.Reader, reserve reserveMemoryFunc) (*index, error) {
	n := &indexDecoder{Reader: r, reserve: reserve}
	var head [2]byte
	n.readFull(head[:])
	version := head[1]
	isKnownVersion := version >= 1 && version <= indexVersion
	if n.err != nil || head[0] != indexMagic || !isKnownVersion {
		return nil, errMalformedIndex
	}
	x := new(index)
	x.messages = n.uint()
	n.uint() // bytes
	x.first = n.uint()
	n.int() // first time
	x.last = n.uint()
	x.lastTime = n.int()
	for subjects := n.uint(); subjects > 0 && n.err == nil; subjects-- {
		length := n.uint()
		if length > 1<<16 {
			return nil, errMalformedIndex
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
		n.uint() // block number
		n.uint() // bytes
		s := seqRange{first: n.uint()}
		n.int() // first time
		s.last = n.uint()
		n.int() // last time
		deleted := n.uint()
		for v := byte(2); v <= min(version, 3); v++ {
			// Version 2 added the number of messages with a TTL, and version 3 the number with a schedule. Skip both.
			n.uint()
		}
		if deleted > 0 {
			n.readSeqSet(&x.deleted)
		}
		// Record only blocks that are not empty.
		if s.last >= s.first && n.err == nil {
			if k := len(x.blocks); k > 0 && x.blocks[k-1].last >= s.first {
				return nil, errMalformedIndex
			}
			x.blocks, n.err = append(x.blocks, s), reserve(16)
		}
	}
	x.lastBlock = n.uint()
	n.readFull(x.lastSum[:])
	if n.err != nil {
		return nil, errMalformedIndex
	}
	return x, nil
}

// readSeqSet reads an encoded sequence set and adds its sequences to dst. The encoding begins with a magic byte, a
// version byte, the number of nodes (4 bytes) and the number of sequences (4 bytes). Each node consists of a base
// sequence (8 bytes), a bitmap of 32 64-bit words (64 words in version 1), and 2 bytes that are ignored.
func (n *indexDecoder) readSeqSet(dst *seqSet) {
	var head [10]byte
	n.readFull(head[:])
	words := 32
	if head[1] == 1 {
		words = 64
	}
	if n.err == nil && head[0] != commonMagic {
		n.err = errMalformedIndex
	}
	node := make([]byte, 8+8*words+2)
	for nodes := binary.LittleEndian.Uint32(head[2:]); nodes > 0 && n.err == nil; nodes-- {
		n.readFull(node)
		if n.err != nil {
			return
		}
		base := binary.LittleEndian.Uint64(node)
		for w := range words {
			bits := binary.LittleEndian.Uint64(node[8+8*w:])
			for b := uint64(0); bits != 0; b, bits = b+1, bits>>1 {
				if bits&1 != 0 {
					n.addToSet(dst, base+64*uint64(w)+b)
				}
			}
		}
	}
}

// parseBlockIndex parses the index that nats-server 2.9 keeps for each block. It consists of a magic byte, a version
// byte,
//
//	uvarint messages, bytes, first sequence; varint first time; uvarint last sequence;
//	varint last time; uvarint deleted; 8 bytes checksum of the block's last record
//
// and the deleted sequences. These are encoded as offsets from the first sequence or, since 2.10, as a sequence set.
func parseBlockIndex(r io.Reader, reserve reserveMemoryFunc) (*index, error) {
	n := &indexDecoder{Reader: bufio.NewReader(r), reserve: reserve}
	var head [2]byte
	n.readFull(head[:])
	isKnownVersion := head[1] == 1 || head[1] == 2
	if n.err != nil || head[0] != commonMagic || !isKnownVersion {
		return nil, errMalformedIndex
	}
	x := new(index)
	x.messages = n.uint()
	n.uint() // bytes
	x.first = n.uint()
	n.int() // first time
	x.last = n.uint()
	x.lastTime = n.int()
	deleted := n.uint()
	n.readFull(x.lastSum[:])
	if n.err != nil {
		return nil, errMalformedIndex
	}
	if head[1] == 2 && deleted > 0 {
		n.readSeqSet(&x.deleted)
		if n.err != nil {
			return nil, errMalformedIndex
		}
	}
	for ; head[1] == 1 && deleted > 0; deleted-- {
		d := n.uint()
		// The file may list fewer deleted sequences than its count says.
		if n.err != nil {
			break
		}
		n.addToSet(&x.deleted, x.first+d)
		if n.err != nil {
			return nil, n.err
		}
	}
	if x.last >= x.first {
		x.blocks = []seqRange{{x.first, x.last}}
	}
	return x, nil
}
