package natsstore

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// ErrBackup means that a backup is malformed, or was not finished.
var ErrBackup = errors.New("the backup is malformed")

// BackupVisitor receives the contents of a backup, in the order of the archive.
type BackupVisitor struct {
	// Messages come before any index or tombstone that marks them as deleted.
	Visitor
	// Index is called after the messages. live reports whether a message is not deleted; the index decides for
	// those up to its last sequence and time.
	Index func(live func(seq uint64, time int64) bool) error
	// Consumer is called for each consumer.
	Consumer func(*Consumer) error
	// Memory is called before memory is allocated.
	Memory Memory
}

// Memory accounts for what reading a backup takes, in bytes. An error ends the reading.
type Memory interface {
	// Reserve is for an index, or the file with a consumer's state.
	Reserve(bytes int) error
	// ReserveBuffer is for data that has a fixed size limit of its own.
	ReserveBuffer(bytes int) error
	// ReservePending is for the pending, or the redelivered, messages of one consumer.
	ReservePending(bytes int) error
	// Release ends all reservations.
	Release()
}

// Limits of the configurations in a backup. A consumer's is the default max_payload of a create.
const (
	MaxConsumerConfigBytes = 1 << 20
	maxStreamConfigBytes   = 8 << 20
)

// ReadTar reads a backup of nats-server 2.9 to 2.14: a tar archive of a stream's directory, neither encrypted
// nor compressed. It returns the notes about damage.
func ReadTar(r io.Reader, v *BackupVisitor) (notes []string, err error) {
	b := tarReader{v: v, archive: tar.NewReader(r)}
	b.stream.msgs = msgsDir
	for {
		h, err := b.archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBackup, err)
		}
		if h.Typeflag != tar.TypeReg || isSparse(h) {
			return nil, fmt.Errorf("%w: %.255q is no plain file", ErrBackup, h.Name)
		}
		b.size = h.Size
		if err := b.file(path.Clean(h.Name)); err != nil {
			return nil, err
		}
	}
	if b.stream.Name == "" {
		return nil, fmt.Errorf("%w: it has no configuration", ErrBackup)
	}
	return b.stream.Notes, b.endConsumer()
}

// isSparse reports whether a file has holes, which are read as zeros that the archive does not have.
func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

// tarReader is the state of reading a backup.
type tarReader struct {
	v       *BackupVisitor
	archive *tar.Reader
	size    int64  // of the current file
	piece   []byte // of a block; the memory is reused
	stream  Stream // without files
	old     *index // of the block that comes next

	last     uint64
	lastTime int64
	blocks   int
	noMemory error // the reservation error that ended the parsing of an index

	// The consumer whose files are being read, and its state file if that has been read.
	pending *Consumer
	state   []byte
}

// read reads the current file, which has to begin with the byte first and to have at most limit bytes.
func (b *tarReader) read(name string, first byte, limit int64, reserve reserver) ([]byte, error) {
	var head [1]byte
	if _, err := io.ReadFull(b.archive, head[:]); err != nil {
		return nil, fmt.Errorf("%w: %.300q: %w", ErrBackup, name, err)
	}
	if head[0] != first {
		return nil, fmt.Errorf("%w: %.300q does not begin like such a file", ErrBackup, name)
	}
	if b.size > limit {
		return nil, fmt.Errorf("%w: %.300q has more than %d bytes", ErrBackup, name, limit)
	}
	if err := reserve(int(b.size)); err != nil {
		return nil, err
	}
	data := make([]byte, b.size)
	data[0] = first
	if _, err := io.ReadFull(b.archive, data[1:]); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBackup, err)
	}
	return data, nil
}

// reserveIndex reserves memory for an index, and keeps the error: the parsers report any as damage.
func (b *tarReader) reserveIndex(bytes int) error {
	b.noMemory = b.v.Memory.Reserve(bytes)
	return b.noMemory
}

// release ends the reservations for a finished file. The buffer that is still held stays reserved.
func (b *tarReader) release() error {
	b.v.Memory.Release()
	return b.v.Memory.ReserveBuffer(cap(b.piece))
}

func (b *tarReader) file(name string) error {
	dir, base := path.Split(name)
	ofConsumer := strings.HasPrefix(dir, consumersDir+"/")
	if b.pending != nil && (!ofConsumer || path.Base(dir) != b.pending.Name) { // a consumer's files are adjacent
		if err := b.endConsumer(); err != nil {
			return err
		}
	}
	switch {
	case name == "errors.txt":
		text, err := io.ReadAll(io.LimitReader(b.archive, 1000))
		return errors.Join(fmt.Errorf("%w: the server that made it says: %s", ErrBackup, text), err)
	case name == metaFile:
		return b.config()
	case b.stream.Name == "":
		return fmt.Errorf("%w: it does not begin with its configuration", ErrBackup)
	case name == path.Join(msgsDir, indexFile):
		return b.index()
	case dir == msgsDir+"/":
		return b.block(base)
	case ofConsumer && (base == metaFile || base == stateFile):
		return b.consumerFile(name)
	}
	return nil // checksum files of data that has its own checksums
}

// config reads the stream's name, which is the key of the checksums.
func (b *tarReader) config() error {
	text, err := b.read(metaFile, '{', maxStreamConfigBytes, b.v.Memory.ReserveBuffer)
	if err != nil {
		return err
	}
	var c struct{ Name string }
	if err := json.Unmarshal(text, &c); err != nil || c.Name == "" {
		return fmt.Errorf("%w: its configuration has no name", ErrBackup)
	}
	b.stream.Name = c.Name
	return b.release()
}

func (b *tarReader) block(file string) error {
	name, suffix, _ := strings.Cut(file, ".")
	number, err := strconv.ParseUint(name, 10, 64)
	if err != nil || suffix != "blk" && suffix != "idx" {
		return nil // an index that is not needed
	}
	if b.size > maxBlock {
		return fmt.Errorf("%w: %.255s: %w", ErrBackup, file, errTooLarge)
	}
	if suffix == "idx" {
		b.old, err = parseBlockIndex(b.archive, b.reserveIndex)
		return cmp.Or(b.noMemory, err)
	}
	err = b.eachPiece(func(piece []byte) error {
		if isCompressed(piece) {
			if err := b.v.Memory.ReserveBuffer(maxPlain); err != nil {
				return err
			}
		}
		return b.stream.visitRecords(number, piece, b.old, &b.v.Visitor, func(seq uint64, at int64) {
			if seq > b.last {
				b.last, b.lastTime = seq, max(b.lastTime, at)
			}
		})
	})
	b.old = nil
	b.blocks++
	if err != nil {
		return err
	}
	if err := b.release(); err != nil {
		return err
	}
	return b.v.Block(b.blocks, b.last, b.lastTime)
}

// pieceBytes is how much of a block is held at once, unless one record is larger. Only blocks of
// releases before 2.9 are larger than this.
const pieceBytes = 17 << 20

// eachPiece passes the current block to visit, in pieces that end where a record ends.
func (b *tarReader) eachPiece(visit func([]byte) error) error {
	b.piece = b.piece[:0]
	for left, want := int(b.size), pieceBytes; ; {
		have, n := len(b.piece), min(left, want-len(b.piece))
		if err := b.v.Memory.ReserveBuffer(max(have+n-cap(b.piece), 0)); err != nil {
			return err
		}
		b.piece = slices.Grow(b.piece, n)[:have+n]
		if _, err := io.ReadFull(b.archive, b.piece[have:]); err != nil {
			return fmt.Errorf("%w: %w", ErrBackup, err)
		}
		if left -= n; left == 0 {
			return visit(b.piece)
		}
		if have == 0 && isCompressed(b.piece) {
			return fmt.Errorf("%w: a compressed block is %w", ErrBackup, errTooLarge)
		}
		whole, next := wholeRecords(b.piece)
		if err := visit(b.piece[:whole]); err != nil {
			return err
		}
		b.piece, want = append(b.piece[:0], b.piece[whole:]...), max(next, pieceBytes)
	}
}

func isCompressed(block []byte) bool {
	return bytes.HasPrefix(block, []byte{'c', 'm', 'p', s2Algorithm})
}

// wholeRecords returns the offset of the record that is cut off at the end of b, and its length if that is
// known. After a damaged length no record boundary is known, and all of b counts as whole.
func wholeRecords(b []byte) (end, next int) {
	for len(b)-end >= minRecord {
		n := int(binary.LittleEndian.Uint32(b[end:]) &^ headerBit)
		if n < minRecord || n > maxRecord {
			return len(b), 0
		}
		if n > len(b)-end {
			return end, n
		}
		end += n
	}
	return end, 0
}

// index reads index.db as it arrives: its list of subjects can be large, and is not needed.
func (b *tarReader) index() error {
	sum := trailingSum{hash: sumOf(b.stream.Name)}
	r := io.TeeReader(b.archive, &sum)
	x, err := parseIndex(bufio.NewReader(r), b.reserveIndex)
	if b.noMemory != nil {
		return b.noMemory
	}
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBackup, err)
	}
	if !sum.verifies() {
		return fmt.Errorf("%w: its index does not verify", ErrBackup)
	}
	if x.last > b.last {
		b.last, b.lastTime = x.last, x.lastTime
	}
	if err := b.v.Block(b.blocks, b.last, b.lastTime); err != nil {
		return err
	}
	err = b.v.Index(func(seq uint64, at int64) bool {
		return !x.covers(&store.Record{Seq: seq, Time: at}) || x.live(seq)
	})
	if err != nil {
		return err
	}
	return b.release()
}

// consumerFile keeps a consumer's configuration or state until both are there.
func (b *tarReader) consumerFile(name string) (err error) {
	if b.pending == nil {
		b.piece = nil                                                         // the messages come first
		b.pending = &Consumer{Name: strings.Clone(path.Base(path.Dir(name)))} // do not retain the whole path
	}
	if path.Base(name) == metaFile {
		b.pending.Config, err = b.read(name, '{', MaxConsumerConfigBytes, b.v.Memory.ReserveBuffer)
	} else {
		b.state, err = b.read(name, setMagic, maxSealed, b.v.Memory.Reserve)
	}
	return err
}

// endConsumer passes on the consumer whose files were read last, if there is one.
func (b *tarReader) endConsumer() error {
	c, state := b.pending, b.state
	if c == nil {
		return nil
	}
	b.pending, b.state = nil, nil
	var of struct{ Created time.Time }
	err := json.Unmarshal(c.Config, &of)
	if c.Created = of.Created; err == nil && state != nil {
		c.State, err = parseState(state, b.v.Memory.ReservePending)
	}
	if err != nil {
		return fmt.Errorf("%w: consumer %.255q: %w", ErrBackup, c.Name, err)
	}
	if err := b.v.Consumer(c); err != nil {
		return err
	}
	return b.release()
}
