// Package layout defines where the parts of a stream are on disk, and how midge's files are
// distinguished from those of other programs.
package layout

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A file stream's directory:
//
//	<dir>/jetstream/<account>/<stream>/stream.meta      its configuration
//	                                  /restoring.meta   until a restore is complete
//	                                  /deleted.meta     the configuration of a stream that is being deleted
//	                                  /msgs/            its messages
//	                                  /consumers/*.meta its consumers' configurations
//	                                  /passing/*.meta   those of consumers that soon end by themselves, or with the server
//
// Other programs keep their data here too: a nats-server has its streams in <account>/streams/. So only
// files that midge has made are removed, one by one, and a directory only when it is empty. If a stream's
// name is taken by something else, its directory gets a number, such as ORDERS.1. The configuration must
// record that name; otherwise the directory is a copy that somebody has made.
const (
	StreamFile    = "stream"
	RestoringFile = "restoring"
	DeletedFile   = "deleted"
	MsgsDir       = "msgs"
	ConsumersDir  = "consumers"
	ShortLivedDir = "passing"
	DeletedPrefix = ".deleted-" // of directories that format 1 was deleting when it crashed

	ImportingPrefix = ".importing-" // of the unfinished copy of a nats-server's stream
)

// maxFileName bounds the part of a file name that comes from a name, in bytes. With the suffixes that
// stores add it stays within the 255 that file systems allow.
const maxFileName = 200

// FileName makes a file name of an account's or consumer's name. A name that is too long is cut and ends in
// a digest, after a mark that no other file name has.
func FileName(name string) string {
	e := strings.ReplaceAll(url.PathEscape(name), ".", "%2E")
	if len(e) > maxFileName {
		sum := digest(name)
		e = e[:maxFileName-len(sum)] + foldedMark + sum
	}
	return e
}

// DistinctFileName is FileName for a name that differs only in case from an existing one.
func DistinctFileName(name string) string { return FileName(name) + foldedMark + digest(name)[:16] }

// foldedMark precedes the digest of a name. No escaped name contains it.
const foldedMark = "%~"

func digest(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:])
}

// AccountDir returns the name of an account's directory, given the names of the existing ones.
func AccountDir(names []string, account string) string {
	name, apart := FileName(account), DistinctFileName(account)
	if !slices.Contains(names, name) && slices.ContainsFunc(names, func(other string) bool { return other == apart || strings.EqualFold(other, name) }) {
		return apart
	}
	return name
}

// Accounts returns the accounts that have a directory in dir, by the names of the directories.
func Accounts(fs vfs.FS, dir string) (list []string) {
	names, err := fs.List(dir)
	if err != nil { // there is none yet
		return nil
	}
	for _, n := range names {
		if name, err := url.PathUnescape(n); err == nil {
			list = append(list, name)
		}
	}
	return list
}

// StreamMeta is what is stored about a stream.
type StreamMeta struct {
	Name    string            `json:"name"`
	Created time.Time         `json:"created"`
	Config  *api.StreamConfig `json:"config"`
}

// PlacedMeta is a StreamMeta that also says in which directory the stream is.
type PlacedMeta struct {
	StreamMeta
	DirName string `json:"folder,omitempty"` // its name, unless that is the stream's
	Group   string `json:"group,omitempty"`  // the stream's Raft group, "" if it is not replicated
	// Migrated is set while the replica waits for the other replicas of a migrated nats-server cluster.
	Migrated *Migrated `json:"former,omitempty"`
}

// WriteStream saves what is stored about a stream in its directory dir. group is its Raft group, "" for
// none.
func WriteStream(fs vfs.FS, dir string, stream StreamMeta, group string) error {
	meta := PlacedMeta{StreamMeta: stream, Group: group}
	if dirName := path.Base(dir); dirName != stream.Name {
		meta.DirName = dirName
	}
	text, err := json.Marshal(&meta)
	if err != nil {
		return err
	}
	return metafile.Write(fs, dir, StreamFile, text)
}

// ReadPlaced reads the configuration of a stream, and reports whether one of its two generations is
// damaged.
func ReadPlaced(fs vfs.FS, dir string) (m *PlacedMeta, damaged bool, err error) {
	text, err := metafile.Read(fs, dir, StreamFile)
	if err != nil {
		return nil, false, err
	}
	m = new(PlacedMeta)
	if err := json.Unmarshal(text.Data, m); err != nil {
		return nil, text.Damaged, err
	}
	if m.Config == nil {
		return nil, text.Damaged, errors.New("there is no configuration")
	}
	return m, text.Damaged, nil
}

// Content is what an account's directory holds under a name.
type Content int

// What a directory may hold.
const (
	HoldsStream  Content = iota // a stream of midge's, damaged or not
	HoldsRemains                // of a deletion or a restore that a crash has interrupted [J-73]
	HoldsNothing                // an empty directory, as a crash leaves it when a stream is created
	HoldsOthers                 // anything else
)

// Inspect returns what a directory holds. Only files that midge has written prove that the directory is
// midge's.
func Inspect(fs vfs.FS, dir string) Content {
	names, err := fs.List(dir)
	switch {
	case err != nil: // a file, or not for us to read
		return HoldsOthers
	case IsHollow(fs, dir, names):
		if slices.ContainsFunc(names, func(n string) bool { return metafile.IsUnfinished(fs, dir, n) }) {
			return HoldsRemains
		}
		return HoldsNothing
	}
	has := func(name string) bool {
		if !slices.Contains(names, name+".meta") && !slices.Contains(names, name+".meta.old") {
			return false
		}
		_, err := metafile.Read(fs, dir, name)
		return err == nil
	}
	switch {
	case has(DeletedFile):
		return HoldsRemains
	case slices.Contains(names, StreamFile+".meta"), slices.Contains(names, StreamFile+".meta.old"):
		return HoldsStream
	case has(RestoringFile):
		return HoldsRemains
	case metafile.HoldsOwn(fs, path.Join(dir, MsgsDir)):
		return HoldsStream
	}
	return HoldsOthers
}

// IsHollow reports whether a directory with these entries holds only what a power loss leaves while a stream
// is created or removed: empty subdirectories and unfinished metadata.
func IsHollow(fs vfs.FS, dir string, names []string) bool {
	for _, n := range names {
		if metafile.IsUnfinished(fs, dir, n) {
			continue
		}
		below, err := fs.List(path.Join(dir, n))
		if err != nil || len(below) > 0 || !slices.Contains([]string{MsgsDir, ConsumersDir, ShortLivedDir}, n) {
			return false
		}
	}
	return true
}

// ErrOtherFiles is the error of Clear for a directory that also holds files of other programs.
var ErrOtherFiles = errors.New("holds files that are not midge's")

// Clear removes midge's files from a stream's directory, the metadata named in marks last, and then the
// directory. If other files are there, they stay and it returns ErrOtherFiles.
func Clear(fs vfs.FS, dir string, marks ...string) error {
	for _, sub := range []string{MsgsDir, ConsumersDir, ShortLivedDir} {
		if err := metafile.ClearOwn(fs, path.Join(dir, sub)); err != nil {
			return err
		}
	}
	if err := metafile.ClearOwn(fs, dir, marks...); err != nil {
		return err
	}
	if err := metafile.ClearOwn(fs, dir); err != nil {
		return err
	}
	if _, err := fs.List(dir); err == nil {
		return fmt.Errorf("%s %w", dir, ErrOtherFiles)
	}
	return nil
}

// NATSDirs are the names of nats-server's own directories within that of an account.
var NATSDirs = []string{"streams", "templates", "__snapshots__", "_js_"}

// FreeDir returns the first candidate for a stream's directory in parent that holds nothing, is not
// one of NATSDirs, and for whose name inUse returns false.
func FreeDir(fs vfs.FS, parent, stream string, inUse func(name string) bool) (dir string, err error) {
	for i := range MaxCandidates {
		name := Candidate(stream, i)
		if slices.ContainsFunc(NATSDirs, func(other string) bool { return strings.EqualFold(name, other) }) || inUse(name) {
			continue
		}
		dir := path.Join(parent, name)
		names, err := fs.List(dir)
		if errors.Is(err, vfs.ErrNotExist) || err == nil && IsHollow(fs, dir, names) {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no folder in %s is free for stream %s: other files have all its possible names", parent, stream)
}

// MaxCandidates is how many directories are tried for one stream.
const MaxCandidates = 1000

// Candidate returns the nth name that a stream's directory may have: the stream's own, and
// then others with a number.
func Candidate(stream string, n int) string {
	if n == 0 {
		return stream
	}
	return fmt.Sprintf("%s.%d", strings.ToValidUTF8(stream[:min(len(stream), maxFileName)], ""), n)
}

// ConsumerMeta is what is stored about a consumer.
type ConsumerMeta struct {
	Name    string              `json:"name"`
	Created time.Time           `json:"created"`
	Start   uint64              `json:"start"`
	Resume  uint64              `json:"resume,omitempty"`
	Config  *api.ConsumerConfig `json:"config"`
	// Stored is set if a consumer with mem_storage has its state in the stream's store, which is
	// replicated.
	Stored bool `json:"stored,omitempty"`
}

// ConsumerFile returns the name of a consumer's file in a directory. If a case-insensitive file system maps
// that name to another consumer's file, a digest tells them apart.
func ConsumerFile(fs vfs.FS, dirName, consumer string) (string, error) {
	name, apart := FileName(consumer), DistinctFileName(consumer)
	if _, err := metafile.Read(fs, dirName, apart); !errors.Is(err, vfs.ErrNotExist) {
		return apart, err
	}
	m, err := metafile.Read(fs, dirName, name)
	if vfs.IsShortage(err) { // it may be the other's
		return "", err
	}
	var meta struct{ Name string }
	if err == nil && json.Unmarshal(m.Data, &meta) == nil && meta.Name != consumer {
		return apart, nil
	}
	return name, nil
}

// ShortLivedThreshold is the longest inactive threshold of a short-lived consumer: one that expires before a
// machine is back from a power loss. Its file is not synced, so it survives the end of the process but
// perhaps not a power loss.
const ShortLivedThreshold = time.Minute

// IsShortLived reports whether a consumer is ephemeral and expires soon when it is not used.
func IsShortLived(cfg *api.ConsumerConfig) bool {
	return cfg.Durable == "" && cfg.InactiveThreshold > 0 && cfg.InactiveThreshold <= ShortLivedThreshold
}
