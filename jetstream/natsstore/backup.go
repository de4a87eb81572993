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
	// Visitor receives the messages. It may receive deleted messages too, because the index or tombstone that marks a
	// message as deleted comes later in the archive.
	Visitor
	// Index is called after all messages, if the backup has an index. It can use isLive to find out which of the
	// messages to keep. isLive returns false for a message that the index marks as deleted, and true for all others,
	// including those newer than the index.
	Index func(isLive func(seq uint64, time int64) bool) error
	// Consumer is called for each consumer.
	Consumer func(*Consumer) error
	// Memory is called to reserve memory before it is allocated.
	Memory Memory
}

// Memory accounts for the memory, in bytes, that is needed to read a backup. If a method returns an error, reading
// stops.
type Memory interface {
	// Reserve reserves memory for an index or for a consumer's state file.
	Reserve(bytes int) error
	// ReserveBuffer reserves memory for a message block or a configuration. The reader itself limits the size of both.
	ReserveBuffer(bytes int) error
	// ReservePending reserves memory for the list of pending or of redelivered messages of one consumer.
	ReservePending(bytes int) error
	// Release releases all reservations made so far.
	Release()
}

// Size limits, in bytes, for the configurations in a backup. The limit for a consumer equals the default max_payload,
// which limits the size of a consumer create request.
const (
	MaxConsumerConfigBytes = 1 << 20
	maxStreamConfigBytes   = 8 << 20
)

// ReadTar reads a backup of nats-server 2.9 to 2.14 and passes its contents to v. r must yield the tar archive of the
// stream's directory, neither encrypted nor compressed. The returned texts describe any damage that was found.
func ReadTar(r io.Reader, v *BackupVisitor) (notes []string, err error) {
	b := tarReader{v: v, archive: tar.NewReader(r)}
	b.stream.blocksDir = msgsDir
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
		b.fileSize = h.Size
		if err := b.handleFile(path.Clean(h.Name)); err != nil {
			return nil, err
		}
	}
	if b.stream.Name == "" {
		return nil, fmt.Errorf("%w: it has no configuration", ErrBackup)
	}
	return b.stream.Notes, b.emitCurrentConsumer()
}

// isSparse reports whether h describes a sparse file. The holes of such a file are read as zeros that take no space
// in the archive.
func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

// tarReader holds the state of one call of ReadTar.
type tarReader struct {
	v          *BackupVisitor
	archive    *tar.Reader
	fileSize   int64  // size of the current file
	blockBuf   []byte // buffer for the current part of a block; reused for all blocks
	stream     Stream // has no directory; only parses blocks and collects descriptions of damage
	blockIndex *index // nats-server 2.9 block index for the next block, or nil

	lastSeq    uint64 // highest sequence read so far
	lastTime   int64  // timestamp of the message at lastSeq, in Unix nanoseconds
	numBlocks  int    // blocks read so far
	reserveErr error  // the reservation error that ended the parsing of an index

	// currentConsumer is the consumer whose files are being read.
	currentConsumer *Consumer
	stateFileData   []byte // content of currentConsumer's state file; nil until that file is read
}

// readContent returns the content of the current file. It returns an error if the file does not begin with firstByte,
// or is larger than maxBytes.
func (b *tarReader) readContent(name string, firstByte byte, maxBytes int64, reserve reserveMemoryFunc) ([]byte, error) {
	var head [1]byte
	if _, err := io.ReadFull(b.archive, head[:]); err != nil {
		return nil, fmt.Errorf("%w: %.300q: %w", ErrBackup, name, err)
	}
	if head[0] != firstByte {
		return nil, fmt.Errorf("%w: %.300q does not begin like such a file", ErrBackup, name)
	}
	if b.fileSize > maxBytes {
		return nil, fmt.Errorf("%w: %.300q has more than %d bytes", ErrBackup, name, maxBytes)
	}
	if err := reserve(int(b.fileSize)); err != nil {
		return nil, err
	}
	data := make([]byte, b.fileSize)
	data[0] = firstByte
	if _, err := io.ReadFull(b.archive, data[1:]); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBackup, err)
	}
	return data, nil
}

// reserveIndexMemory reserves memory for an index. It saves the error in b.reserveErr, because the index parsers report
// every error as a malformed index.
func (b *tarReader) reserveIndexMemory(bytes int) error {
	b.reserveErr = b.v.Memory.Reserve(bytes)
	return b.reserveErr
}

// releaseMemory releases all reserved memory after a file has been read. It then reserves the memory of b.blockBuf
// again, because that buffer is kept for the next file.
func (b *tarReader) releaseMemory() error {
	b.v.Memory.Release()
	return b.v.Memory.ReserveBuffer(cap(b.blockBuf))
}

func (b *tarReader) handleFile(name string) error {
	dir, base := path.Split(name)
	ofConsumer := strings.HasPrefix(dir, consumersDir+"/")
	// A consumer's files are adjacent in the archive, so any other file means that the current consumer is complete.
	if b.currentConsumer != nil && (!ofConsumer || path.Base(dir) != b.currentConsumer.Name) {
		if err := b.emitCurrentConsumer(); err != nil {
			return err
		}
	}
	switch {
	case name == "errors.txt":
		text, err := io.ReadAll(io.LimitReader(b.archive, 1000))
		return errors.Join(fmt.Errorf("%w: the server that made it says: %s", ErrBackup, text), err)
	case name == metaFile:
		return b.readConfig()
	case b.stream.Name == "":
		return fmt.Errorf("%w: it does not begin with its configuration", ErrBackup)
	case name == path.Join(msgsDir, indexFile):
		return b.readIndex()
	case dir == msgsDir+"/":
		return b.readBlockFile(base)
	case ofConsumer && (base == metaFile || base == stateFile):
		return b.readConsumerFile(name)
	}
	// Ignore all other files. They only hold checksums, and the data that they cover has checksums of its own.
	return nil
}

// readConfig reads the stream's name from its configuration file. The checksum keys are derived from that name.
func (b *tarReader) readConfig() error {
	text, err := b.readContent(metaFile, '{', maxStreamConfigBytes, b.v.Memory.ReserveBuffer)
	if err != nil {
		return err
	}
	var c struct{ Name string }
	if err := json.Unmarshal(text, &c); err != nil || c.Name == "" {
		return fmt.Errorf("%w: its configuration has no name", ErrBackup)
	}
	b.stream.Name = c.Name
	return b.releaseMemory()
}

func (b *tarReader) readBlockFile(file string) error {
	name, suffix, _ := strings.Cut(file, ".")
	number, err := strconv.ParseUint(name, 10, 64)
	if err != nil || (suffix != "blk" && suffix != "idx") {
		// Ignore other index files, which are not needed.
		return nil
	}
	if b.fileSize > maxBlockBytes {
		return fmt.Errorf("%w: %.255s: %w", ErrBackup, file, errTooLarge)
	}
	if suffix == "idx" {
		b.blockIndex, err = parseBlockIndex(b.archive, b.reserveIndexMemory)
		return cmp.Or(b.reserveErr, err)
	}
	err = b.eachBlockChunk(func(piece []byte) error {
		if isCompressed(piece) {
			if err := b.v.Memory.ReserveBuffer(maxDecompressedBytes); err != nil {
				return err
			}
		}
		return b.stream.visitRecords(number, piece, b.blockIndex, &b.v.Visitor, func(seq uint64, at int64) {
			if seq > b.lastSeq {
				b.lastSeq, b.lastTime = seq, max(b.lastTime, at)
			}
		})
	})
	b.blockIndex = nil
	b.numBlocks++
	if err != nil {
		return err
	}
	if err := b.releaseMemory(); err != nil {
		return err
	}
	return b.v.Block(b.numBlocks, b.lastSeq, b.lastTime)
}

// pieceBytes is the number of bytes of a block that are kept in memory at a time, unless a single record is larger.
// Only releases before 2.9 write blocks that exceed this size.
const pieceBytes = 17 << 20

// eachBlockChunk reads the current block and passes it to visit in pieces, which are split at record boundaries.
func (b *tarReader) eachBlockChunk(visit func([]byte) error) error {
	b.blockBuf = b.blockBuf[:0]
	for left, want := int(b.fileSize), pieceBytes; ; {
		have, n := len(b.blockBuf), min(left, want-len(b.blockBuf))
		if err := b.v.Memory.ReserveBuffer(max(have+n-cap(b.blockBuf), 0)); err != nil {
			return err
		}
		b.blockBuf = slices.Grow(b.blockBuf, n)[:have+n]
		if _, err := io.ReadFull(b.archive, b.blockBuf[have:]); err != nil {
			return fmt.Errorf("%w: %w", ErrBackup, err)
		}
		left -= n
		if left == 0 {
			return visit(b.blockBuf)
		}
		if have == 0 && isCompressed(b.blockBuf) {
			return fmt.Errorf("%w: a compressed block is %w", ErrBackup, errTooLarge)
		}
		whole, next := findCompleteRecordsEnd(b.blockBuf)
		if err := visit(b.blockBuf[:whole]); err != nil {
			return err
		}
		b.blockBuf, want = append(b.blockBuf[:0], b.blockBuf[whole:]...), max(next, pieceBytes)
	}
}

func isCompressed(block []byte) bool {
	return bytes.HasPrefix(block, []byte{'c', 'm', 'p', s2Algorithm})
}

// findCompleteRecordsEnd returns the offset at which the complete records in b end. nextLen is the full length of the
// truncated record that follows, or 0 if that length is unknown. If a length field is damaged, no further record
// boundary can be found, and the offset is len(b).
func findCompleteRecordsEnd(b []byte) (end, nextLen int) {
	for len(b)-end >= minRecordBytes {
		n := int(binary.LittleEndian.Uint32(b[end:]) &^ headerBit)
		if n < minRecordBytes || n > maxRecordBytes {
			return len(b), 0
		}
		if n > len(b)-end {
			return end, n
		}
		end += n
	}
	return end, 0
}

// readIndex parses index.db and passes the result to the visitor. The file is streamed rather than loaded, because its
// list of subjects can be large and is not needed.
func (b *tarReader) readIndex() error {
	sum := trailingChecksumVerifier{hash: newChecksum(b.stream.Name)}
	r := io.TeeReader(b.archive, &sum)
	x, err := parseIndex(bufio.NewReader(r), b.reserveIndexMemory)
	if b.reserveErr != nil {
		return b.reserveErr
	}
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBackup, err)
	}
	if !sum.isValid() {
		return fmt.Errorf("%w: its index does not verify", ErrBackup)
	}
	if x.last > b.lastSeq {
		b.lastSeq, b.lastTime = x.last, x.lastTime
	}
	if err := b.v.Block(b.numBlocks, b.lastSeq, b.lastTime); err != nil {
		return err
	}
	err = b.v.Index(func(seq uint64, at int64) bool {
		return !x.covers(&store.Record{Seq: seq, Time: at}) || x.isLive(seq)
	})
	if err != nil {
		return err
	}
	return b.releaseMemory()
}

// readConsumerFile reads a consumer's configuration or state file, and keeps the content until emitCurrentConsumer is
// called.
func (b *tarReader) readConsumerFile(name string) (err error) {
	if b.currentConsumer == nil {
		// Free the block buffer: all blocks precede the consumers in the archive.
		b.blockBuf = nil
		// Clone the name, so that it does not keep the whole path in memory.
		b.currentConsumer = &Consumer{Name: strings.Clone(path.Base(path.Dir(name)))}
	}
	if path.Base(name) == metaFile {
		b.currentConsumer.Config, err = b.readContent(name, '{', MaxConsumerConfigBytes, b.v.Memory.ReserveBuffer)
	} else {
		b.stateFileData, err = b.readContent(name, commonMagic, maxIndexOrStateBytes, b.v.Memory.Reserve)
	}
	return err
}

// emitCurrentConsumer decodes the consumer whose files were read last, if there is one, and passes it to the visitor.
func (b *tarReader) emitCurrentConsumer() error {
	c, state := b.currentConsumer, b.stateFileData
	if c == nil {
		return nil
	}
	b.currentConsumer, b.stateFileData = nil, nil
	var of struct{ Created time.Time }
	err := json.Unmarshal(c.Config, &of)
	c.Created = of.Created
	if err == nil && state != nil {
		c.State, err = parseConsumerState(state, b.v.Memory.ReservePending)
	}
	if err != nil {
		return fmt.Errorf("%w: consumer %.255q: %w", ErrBackup, c.Name, err)
	}
	if err := b.v.Consumer(c); err != nil {
		return err
	}
	return b.releaseMemory()
}
