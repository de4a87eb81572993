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

// Names of the files and subdirectories in a stream's directory.
const (
	metaFile     = "meta.inf"
	metaSumFile  = "meta.sum"
	metaKeyFile  = "meta.key"
	msgsDir      = "msgs"
	newMsgsDir   = "__new_msgs__" // left by an unfinished purge; replaces msgsDir if it contains a block
	consumersDir = "obs"
	batchesDir   = "batches"
	indexFile    = "index.db"
	stateFile    = "o.dat"
)

// maxMetaBytes is the size limit, in bytes, for metadata files such as configurations, keys and Raft snapshots.
const maxMetaBytes = 64 << 20

// ErrConfig means that a stream's configuration is missing or damaged. The stream's messages can still be read.
var ErrConfig = errors.New("the configuration cannot be read")

// Stream is a nats-server stream on disk, opened for reading.
type Stream struct {
	Ref
	// Config is the stream's configuration as JSON. If the configuration cannot be read, Config is nil and ConfigErr
	// is the reason.
	Config    []byte
	ConfigErr error
	Created   time.Time
	Consumers []Consumer
	// Sources records how far the stream had read each of its sources. It was saved when the stream's next sequence was
	// SourcesUntil, so it does not account for messages from that sequence on.
	Sources      []Source
	SourcesUntil uint64
	// Bytes is the size of all blocks on disk.
	Bytes int64
	// Notes describe the damage found so far, in text meant for an operator.
	Notes []string

	dir           fs.FS
	blocksDir     string // the subdirectory with the blocks: msgsDir or newMsgsDir
	keys          Keys
	decrypter     *decrypter
	blocks        []uint64 // the numbers of the message blocks
	index         *index   // nil if index.db is missing or invalid
	indexUpToDate bool     // the index is up to date with the blocks
	partialBatch  *partialBatch
}

// Consumer is a nats-server consumer as read from disk.
type Consumer struct {
	Name    string
	Config  []byte // JSON
	Created time.Time
	// State is nil if the consumer has never delivered a message, or if its state cannot be read. In the second case
	// StateErr is the reason.
	State    *store.ConsumerState
	StateErr error
	// Err is set if the consumer's configuration or encryption key cannot be read.
	Err error
	// Term and Index identify the newest entry in the consumer's Raft log. They are 0 if it has no log.
	Term, Index uint64
}

// OpenStream reads everything in a stream's directory except the messages. It returns an error only if the stream
// cannot be read at all; lesser damage is reported in the fields of Stream.
func OpenStream(root fs.FS, ref Ref, keys Keys) (*Stream, error) {
	dir, err := fs.Sub(root, path.Join(ref.Account, streamsDir, ref.Name))
	if err != nil {
		return nil, err
	}
	s, err := openDir(dir, ref, keys)
	if err != nil {
		return nil, err
	}
	if err := s.findPartialBatch(); err != nil {
		return nil, err
	}
	s.readSources()
	return s, s.readConsumers()
}

// openDir opens a directory that has the layout of a stream. Raft logs and staged atomic batches use that layout too.
func openDir(dir fs.FS, ref Ref, keys Keys) (*Stream, error) {
	s := &Stream{Ref: ref, dir: dir, blocksDir: msgsDir, keys: keys}
	key, err := readFile(dir, metaKeyFile, maxMetaBytes)
	if err == nil {
		s.decrypter, err = openKeyFile(key, keys, ref.Account, ref.Name)
		if err != nil {
			return nil, err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	s.Config, s.Created, s.ConfigErr = readMeta(dir, ".", s.decrypter, ref.Name)
	if errors.Is(s.ConfigErr, fs.ErrPermission) {
		return nil, s.ConfigErr
	}
	s.blocks, err = blockNumbers(dir, newMsgsDir)
	if err == nil && len(s.blocks) > 0 {
		s.blocksDir = newMsgsDir
	} else {
		s.blocks, err = blockNumbers(dir, msgsDir)
		if err != nil {
			return nil, err
		}
	}
	for _, n := range s.blocks {
		info, err := fs.Stat(dir, s.blockFilePath(n, ".blk"))
		if err != nil {
			return nil, err
		}
		s.Bytes += info.Size()
	}
	s.index = readIndex(dir, path.Join(s.blocksDir, indexFile), ref.Name, s.decrypter)
	s.indexUpToDate, err = s.isIndexUpToDate(s.index)
	return s, err
}

// blockFilePath returns the path of one of a block's files, selected by its suffix, such as ".blk" or ".idx".
func (s *Stream) blockFilePath(block uint64, suffix string) string {
	return path.Join(s.blocksDir, strconv.FormatUint(block, 10)+suffix)
}

// readMeta reads, verifies and decrypts the configuration of a stream or consumer. If the checksum file is missing,
// the configuration is accepted unverified.
func readMeta(dir fs.FS, subdir string, s *decrypter, name string) (config []byte, created time.Time, err error) {
	b, err := readFile(dir, path.Join(subdir, metaFile), maxMetaBytes)
	if err != nil {
		return nil, created, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	sum, err := readFile(dir, path.Join(subdir, metaSumFile), maxMetaBytes)
	if err == nil && strings.TrimSpace(string(sum)) != checksumHex(name, b) {
		return nil, created, fmt.Errorf("%w: %s does not match its checksum", ErrConfig, metaFile)
	}
	b, err = s.decryptFile(b)
	if err != nil {
		return nil, created, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	var of struct{ Created time.Time }
	if err := json.Unmarshal(b, &of); err != nil {
		return nil, created, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return b, of.Created, nil
}

// isIndexUpToDate reports whether the index x is up to date with the stream's blocks.
func (s *Stream) isIndexUpToDate(x *index) (bool, error) {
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
	b, err := s.readBlock(newest)
	if err != nil {
		return false, err
	}
	return endsWithChecksum(b, x.lastSum[:]), nil
}

// readBlock reads and decrypts a block.
func (s *Stream) readBlock(number uint64) ([]byte, error) {
	b, err := readFile(s.dir, s.blockFilePath(number, ".blk"), maxBlockBytes)
	if err != nil || s.decrypter == nil {
		return b, err
	}
	key, err := s.blockDecrypter(number)
	if err != nil || key == nil {
		return b, err
	}
	return b, key.decryptBlock(b)
}

// blockDecrypter returns the decrypter for a block. It returns nil if the block has no key file, because the block was
// written before encryption was enabled.
func (s *Stream) blockDecrypter(number uint64) (*decrypter, error) {
	key, err := readFile(s.dir, s.blockFilePath(number, ".key"), maxMetaBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	k, err := openKeyFile(key, s.keys, s.Account, fmt.Sprintf("%s:%d", s.Name, number))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.blockFilePath(number, ".key"), err)
	}
	return k, nil
}
