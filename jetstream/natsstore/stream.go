package natsstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// Names in a stream's directory.
const (
	metaFile     = "meta.inf"
	metaSum      = "meta.sum"
	metaKey      = "meta.key"
	msgsDir      = "msgs"
	newMsgsDir   = "__new_msgs__" // of a purge under way; with a block in it, it replaces msgs
	consumersDir = "obs"
	batchesDir   = "batches"
	indexFile    = "index.db"
	stateFile    = "o.dat"
)

// maxMeta bounds configurations and states of consumers, in bytes.
const maxMeta = 64 << 20

// ErrConfig means that a stream's configuration is lost: its messages can be read anyway.
var ErrConfig = errors.New("the configuration cannot be read")

// Stream is a stream on disk.
type Stream struct {
	Ref
	// Config is the configuration as JSON. It is nil if it is lost, and ConfigErr is the reason.
	Config    []byte
	ConfigErr error
	Created   time.Time
	Consumers []Consumer
	// Sources are the positions of the stream's sources, as of the sequence before SourcesUntil.
	Sources      []Source
	SourcesUntil uint64
	// Bytes is the size of all blocks on disk.
	Bytes int64
	// Notes describe damage, as text for an operator.
	Notes []string

	dir    fs.FS
	msgs   string
	keys   Keys
	seal   *seal
	blocks []uint64
	index  *index // nil if there is none whose checksum is right
	exact  bool   // the index is up to date with the blocks
	rest   *batchRest
}

// Consumer is a consumer on disk.
type Consumer struct {
	Name    string
	Config  []byte // JSON
	Created time.Time
	// State is nil if nothing was ever delivered, or if it cannot be read; StateErr is then the reason.
	State    *store.ConsumerState
	StateErr error
	// Err is why it cannot be read.
	Err error
	// Term and Index are those of the newest entry in its Raft log, 0 if it has none.
	Term, Index uint64
}

// OpenStream reads everything in a stream's directory except the messages. An error means that nothing can be
// read.
func OpenStream(root fs.FS, ref Ref, keys Keys) (*Stream, error) {
	dir, err := fs.Sub(root, path.Join(ref.Account, streamsDir, ref.Name))
	if err != nil {
		return nil, err
	}
	s, err := openDir(dir, ref, keys)
	if err != nil {
		return nil, err
	}
	if err := s.findBatchRest(); err != nil {
		return nil, err
	}
	s.readSources()
	return s, s.readConsumers()
}

// openDir opens a directory that has the layout of a stream.
func openDir(dir fs.FS, ref Ref, keys Keys) (*Stream, error) {
	s := &Stream{Ref: ref, dir: dir, msgs: msgsDir, keys: keys}
	key, err := readFile(dir, metaKey, maxMeta)
	if err == nil {
		if s.seal, err = openSeal(key, keys, ref.Account, ref.Name); err != nil {
			return nil, err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	s.Config, s.Created, s.ConfigErr = readMeta(dir, ".", s.seal, ref.Name)
	if errors.Is(s.ConfigErr, fs.ErrPermission) {
		return nil, s.ConfigErr
	}
	if s.blocks, err = blockNumbers(dir, newMsgsDir); err == nil && len(s.blocks) > 0 {
		s.msgs = newMsgsDir
	} else if s.blocks, err = blockNumbers(dir, msgsDir); err != nil {
		return nil, err
	}
	for _, n := range s.blocks {
		info, err := fs.Stat(dir, s.file(n, ".blk"))
		if err != nil {
			return nil, err
		}
		s.Bytes += info.Size()
	}
	s.index = readIndex(dir, path.Join(s.msgs, indexFile), ref.Name, s.seal)
	s.exact, err = s.matches(s.index)
	return s, err
}

// file names a file of a block.
func (s *Stream) file(block uint64, suffix string) string {
	return path.Join(s.msgs, strconv.FormatUint(block, 10)+suffix)
}

// readMeta reads a configuration. A missing checksum file is accepted.
func readMeta(dir fs.FS, subdir string, s *seal, name string) (config []byte, created time.Time, err error) {
	b, err := readFile(dir, path.Join(subdir, metaFile), maxMeta)
	if err != nil {
		return nil, created, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	sum, err := readFile(dir, path.Join(subdir, metaSum), maxMeta)
	if err == nil && strings.TrimSpace(string(sum)) != sumHex(name, b) {
		return nil, created, fmt.Errorf("%w: %s does not match its checksum", ErrConfig, metaFile)
	}
	if b, err = s.open(b); err != nil {
		return nil, created, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	var of struct{ Created time.Time }
	if err := json.Unmarshal(b, &of); err != nil {
		return nil, created, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return b, of.Created, nil
}

// matches reports whether an index is up to date with the blocks.
func (s *Stream) matches(x *index) (bool, error) {
	if x == nil {
		return false, nil
	}
	if len(s.blocks) == 0 {
		return true, nil
	}
	newest := s.blocks[len(s.blocks)-1]
	if x.lastBlock != newest {
		return false, nil
	}
	b, err := s.rawBlock(newest)
	if err != nil {
		return false, err
	}
	return endsWith(b, x.lastSum[:]), nil
}

// rawBlock reads and decrypts a block.
func (s *Stream) rawBlock(number uint64) ([]byte, error) {
	b, err := readFile(s.dir, s.file(number, ".blk"), maxBlock)
	if err != nil || s.seal == nil {
		return b, err
	}
	key, err := s.blockSeal(number)
	if err != nil || key == nil {
		return b, err
	}
	return b, key.stream(b)
}

// blockSeal opens a block's key, nil if it has none: it is older than the encryption.
func (s *Stream) blockSeal(number uint64) (*seal, error) {
	key, err := readFile(s.dir, s.file(number, ".key"), maxMeta)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	k, err := openSeal(key, s.keys, s.Account, fmt.Sprintf("%s:%d", s.Name, number))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.file(number, ".key"), err)
	}
	return k, nil
}
