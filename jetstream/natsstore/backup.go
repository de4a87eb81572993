package natsstore

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/jetstream/store"
)

// ErrBackup means that a backup is malformed, or was not finished.
var ErrBackup = errors.New("the backup is malformed")

// BackupVisitor takes what is in a backup, in the order of it.
type BackupVisitor struct {
	// Messages come before anything that says which of them are dead.
	Visitor
	// Index is called behind the messages: live reports whether one that is at or
	// before the last sequence and time of the index is not dead.
	Index func(live func(seq uint64, time int64) bool) error
	// Consumer is called for each consumer, at the end.
	Consumer func(*Consumer) error
	// Reserve returns an error if indexes and consumers may not take so many more bytes of memory.
	Reserve func(bytes int) error
}

// ReadTar reads a backup of nats-server 2.9 to 2.14: a tar archive of a stream's
// folder, neither encrypted nor compressed. It returns the notes about damage.
func ReadTar(r io.Reader, v *BackupVisitor) (notes []string, err error) {
	b := tarReader{v: v, archive: tar.NewReader(r), consumers: map[string]map[string][]byte{}}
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
	return b.stream.Notes, b.end()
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

// tarReader is what is known of a backup that is being read.
type tarReader struct {
	v       *BackupVisitor
	archive *tar.Reader
	size    int64  // of the present file
	piece   []byte // of a block; the memory is reused
	stream  Stream // without files
	old     *index // of the block that comes next

	last     uint64
	lastTime int64
	blocks   int

	names     []string // of consumers, in their order
	consumers map[string]map[string][]byte
}

// read reads the present file, and reserves memory for it as it arrives.
func (b *tarReader) read() ([]byte, error) {
	var data bytes.Buffer
	for {
		n, err := io.CopyN(&data, b.archive, 1<<20)
		if full := b.v.Reserve(int(n)); full != nil {
			return nil, full
		}
		if errors.Is(err, io.EOF) {
			return data.Bytes(), nil
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBackup, err)
		}
	}
}

func (b *tarReader) file(name string) error {
	dir, base := path.Split(name)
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
	case strings.HasPrefix(dir, consumersDir+"/"):
		return b.consumer(strings.Clone(path.Base(dir)), strings.Clone(base)) // not with all of the path
	}
	return nil // checksums of what has its own
}

// config finds the stream's name, which checksums are made with.
func (b *tarReader) config() error {
	text, err := b.read()
	if err != nil {
		return err
	}
	var c struct{ Name string }
	if err := json.Unmarshal(text, &c); err != nil || c.Name == "" {
		return fmt.Errorf("%w: its configuration has no name", ErrBackup)
	}
	b.stream.Name = c.Name
	return nil
}

func (b *tarReader) block(file string) error {
	name, suffix, _ := strings.Cut(file, ".")
	number, err := strconv.ParseUint(name, 10, 64)
	if err != nil || suffix != "blk" && suffix != "idx" {
		return nil // an index that can be done without
	}
	if b.size > maxBlock {
		return fmt.Errorf("%w: %.255s: %w", ErrBackup, file, errTooLarge)
	}
	if suffix == "idx" {
		b.old, err = parseBlockIndex(b.archive, b.v.Reserve)
		return err
	}
	err = b.eachPiece(func(piece []byte) error {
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
	return b.v.Block(b.blocks, b.last, b.lastTime)
}

// pieceBytes is how much of a block is held at once, unless one record is larger. Only blocks of
// releases before 2.9 are larger than this.
const pieceBytes = 17 << 20

// eachPiece passes the present block to visit, in pieces that end where a record ends.
func (b *tarReader) eachPiece(visit func([]byte) error) error {
	b.piece = b.piece[:0]
	for left, want := int(b.size), pieceBytes; ; {
		have, n := len(b.piece), min(left, want-len(b.piece))
		b.piece = slices.Grow(b.piece, n)[:have+n]
		if _, err := io.ReadFull(b.archive, b.piece[have:]); err != nil {
			return fmt.Errorf("%w: %w", ErrBackup, err)
		}
		if left -= n; left == 0 {
			return visit(b.piece)
		}
		if have == 0 && bytes.HasPrefix(b.piece, []byte{'c', 'm', 'p', s2Algorithm}) {
			return fmt.Errorf("%w: a compressed block is %w", ErrBackup, errTooLarge)
		}
		whole, next := wholeRecords(b.piece)
		if err := visit(b.piece[:whole]); err != nil {
			return err
		}
		b.piece, want = append(b.piece[:0], b.piece[whole:]...), max(next, pieceBytes)
	}
}

// wholeRecords returns where the record begins that is cut off at the end of b, and its length if
// that is known. Behind a damaged length no record can be told, and all of b counts as whole.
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
	x, err := parseIndex(bufio.NewReader(r), b.v.Reserve)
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
	return b.v.Index(func(seq uint64, at int64) bool {
		return !x.covers(&store.Record{Seq: seq, Time: at}) || x.live(seq)
	})
}

// fileBytes is about the memory that it takes to keep an empty file.
const fileBytes = 1 << 10

// consumer keeps a file of a consumer until all of them are there.
func (b *tarReader) consumer(name, file string) error {
	if file != metaFile && file != stateFile {
		return nil
	}
	data, err := b.read()
	if err == nil {
		err = b.v.Reserve(len(name) + fileBytes)
	}
	if err != nil {
		return err
	}
	if b.consumers[name] == nil {
		b.consumers[name] = map[string][]byte{}
		b.names = append(b.names, name)
	}
	b.consumers[name][file] = data
	return nil
}

func (b *tarReader) end() error {
	for _, name := range b.names {
		files := b.consumers[name]
		c := Consumer{Name: name, Config: files[metaFile]}
		var of struct{ Created *json.RawMessage }
		if err := json.Unmarshal(c.Config, &of); err != nil {
			return fmt.Errorf("%w: consumer %q: %w", ErrBackup, name, err)
		}
		if of.Created != nil {
			if err := json.Unmarshal(*of.Created, &c.Created); err != nil {
				return fmt.Errorf("%w: consumer %q: %w", ErrBackup, name, err)
			}
		}
		if state, ok := files[stateFile]; ok {
			var err error
			if c.State, err = parseState(state, b.v.Reserve); err != nil {
				return fmt.Errorf("%w: consumer %q: %w", ErrBackup, name, err)
			}
		}
		if err := b.v.Consumer(&c); err != nil {
			return err
		}
	}
	return nil
}
