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

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The names in a file stream's directory, which is laid out as follows:
//
//	<dir>/jetstream/<account>/<stream>/stream.meta      the stream's configuration
//	                                  /restoring.meta   exists until a restore is complete
//	                                  /deleted.meta     the configuration of a stream that is being deleted
//	                                  /msgs/            the messages
//	                                  /consumers/*.meta the consumers' configurations; see also shared.go
//	                                  /passing/*.meta   the configurations of short-lived and in-memory consumers
//
// Other programs may keep their data here too; nats-server, for example, has its streams in <account>/streams/.
// Therefore midge removes only files that it has created, one by one, and removes a directory only when it is empty.
//
// If a stream's name is already taken by another file or directory, the stream's directory gets a numeric suffix,
// such as ORDERS.1, and the configuration records that directory name. A directory whose name does not match its
// configuration is treated as a copy that somebody made by hand.
const (
	StreamFile    = "stream"    // metadata name; the file is stream.meta
	RestoringFile = "restoring" // marks a restore that is not complete
	DeletedFile   = "deleted"   // marks a stream that is being deleted
	DedupeFile    = "dedupe"    // the saved message ids; it also shows that MsgsDir has had files
	OutcomesFile  = "outcomes"  // what has become of messages, for searches; it may be missing or old
	MsgsDir       = "msgs"
	ConsumersDir  = "consumers"
	ShortLivedDir = "passing"
	// DeletedPrefix marks a directory whose deletion was interrupted by a crash. Only servers with storage format 1
	// used this prefix.
	DeletedPrefix = ".deleted-"

	// ImportingPrefix marks the directory of a stream whose import from nats-server has not finished.
	ImportingPrefix = ".importing-"
)

// maxFileName is the maximum length in bytes of the part of a file name that is derived from an account, stream or
// consumer name. It leaves space for the suffixes that stores add, within the 255 bytes that file systems allow.
const maxFileName = 200

// FileName escapes an account or consumer name for use as a file name. A name that is too long is truncated, and a
// separator and a digest of the full name are appended. The separator cannot occur in an escaped name.
func FileName(name string) string {
	e := strings.ReplaceAll(url.PathEscape(name), ".", "%2E")
	if len(e) > maxFileName {
		sum := digest(name)
		e = e[:maxFileName-len(sum)] + digestSeparator + sum
	}
	return e
}

// DistinctFileName returns FileName with a digest of the name appended. It is used for a name that differs only in
// case from an existing name, so that the two do not collide on a case-insensitive file system.
func DistinctFileName(name string) string {
	return FileName(name) + digestSeparator + digest(name)[:16]
}

// digestSeparator separates a file name from the digest that is appended to it. It cannot occur in an escaped name.
const digestSeparator = "%~"

func digest(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:])
}

// AccountDir returns the name of an account's directory. The names argument lists the existing account directories, so
// that AccountDir can avoid a name that differs from one of them only in case.
func AccountDir(names []string, account string) string {
	name, apart := FileName(account), DistinctFileName(account)
	if usesNATSServerDir(names, account) {
		return account
	}
	if !slices.Contains(names, name) && slices.ContainsFunc(names, func(other string) bool { return other == apart || strings.EqualFold(other, name) }) {
		return apart
	}
	return name
}

// usesNATSServerDir reports whether an account whose name needs escaping keeps its streams in the directory that a
// nats-server has made under the unescaped name. After a rollback, any other directory would fail that server's health
// check. The names argument lists the existing account directories. [J-79]
func usesNATSServerDir(names []string, account string) bool {
	// With a percent sign, the name could be the escaped name of another account.
	if strings.Contains(account, "%") || account == StateDirName || len(account) > maxFileName {
		return false
	}
	hasOwnDir := slices.Contains(names, FileName(account)) || slices.Contains(names, DistinctFileName(account))
	return !hasOwnDir && slices.Contains(names, account)
}

// ListAccounts returns the names of the accounts that have streams in a subdirectory of dir, or still have to clean up
// after some. It derives them from the subdirectories' names. A volume that is mounted at dir has other entries too,
// such as lost+found.
func ListAccounts(fs vfs.FS, dir string) (list []string) {
	names, err := fs.List(dir)
	// The directory may not exist yet.
	if err != nil {
		return nil
	}
	for _, n := range names {
		if name, err := url.PathUnescape(n); err == nil && n != StateDirName && isAccountDir(fs, path.Join(dir, n)) {
			list = append(list, name)
		}
	}
	return list
}

// isAccountDir reports whether dir holds streams of midge or nats-server, or is that of an account with deletions to
// finish.
func isAccountDir(fs vfs.FS, dir string) bool {
	names, err := fs.List(dir)
	if err != nil {
		return vfs.IsShortage(err) // which proves nothing about dir
	}
	for _, n := range names {
		if n == StateDirName {
			continue
		}
		if kind := ClassifyDir(fs, path.Join(dir, n)); kind == HoldsStream || kind == HoldsLeftovers || slices.Contains(NATSServerDirs, n) {
			return true
		}
	}
	text, err := ConsumerDeletionsFile{FS: fs, StoreDir: path.Dir(path.Dir(dir)), AccountDir: func() string { return dir }}.Load()
	return err != nil || text != nil
}

// StreamMeta is the metadata that is stored for a stream.
type StreamMeta struct {
	Name    string            `json:"name"`
	Created time.Time         `json:"created"`
	Config  *api.StreamConfig `json:"config"`
}

// StreamFileMeta is the content of a stream's metadata file: a StreamMeta plus the stream's directory name and Raft
// group.
type StreamFileMeta struct {
	StreamMeta
	DirName string `json:"folder,omitempty"` // the directory's name, or "" if it equals the stream's name
	Group   string `json:"group,omitempty"`  // the stream's Raft group, "" if it is not replicated
	// Migrated is set on a replica that was imported from a nats-server cluster, until the stream's replicas have
	// chosen whose data to continue from.
	Migrated *Migrated `json:"former,omitempty"`
}

// WriteStream writes a stream's metadata file in dir. The parameter group is the stream's Raft group, or "" if the
// stream is not replicated.
func WriteStream(fs vfs.FS, dir string, stream StreamMeta, group string) error {
	meta := StreamFileMeta{StreamMeta: stream, Group: group}
	if dirName := path.Base(dir); dirName != stream.Name {
		meta.DirName = dirName
	}
	return WriteStreamFile(fs, dir, &meta)
}

// WriteStreamFile writes meta as the metadata file in dir.
func WriteStreamFile(fs vfs.FS, dir string, meta *StreamFileMeta) error {
	text, err := json.Marshal(meta)
	if err == nil {
		text, err = seal(fs, meta.Name, meta.Group, text)
	}
	if err != nil {
		return err
	}
	return metafile.Write(fs, dir, StreamFile, text)
}

// ReadStreamFile reads the metadata file of the stream in dir. The file is kept in two generations (see package
// metafile); the boolean result reports whether one of them is damaged.
func ReadStreamFile(fs vfs.FS, dir string) (m *StreamFileMeta, damaged bool, err error) {
	text, err := metafile.Read(fs, dir, StreamFile)
	if err != nil {
		return nil, false, err
	}
	plain, err := unseal(fs, text.Data)
	if err != nil {
		return nil, text.Damaged, err
	}
	m = new(StreamFileMeta)
	if err := json.Unmarshal(plain, m); err != nil {
		return nil, text.Damaged, err
	}
	if m.Config == nil {
		return nil, text.Damaged, errors.New("there is no configuration")
	}
	return m, text.Damaged, nil
}

// ReadGroup returns the Raft group of the stream in dir, or "" if it is not replicated. It needs no key.
func ReadGroup(fs vfs.FS, dir string) (string, error) {
	text, err := metafile.Read(fs, dir, StreamFile)
	if err != nil {
		return "", err
	}
	var m sealedMeta // a StreamFileMeta has the same field
	err = json.Unmarshal(text.Data, &m)
	return m.Group, err
}

// DirKind classifies an entry in an account's directory by what it contains.
type DirKind int

// The kinds of DirKind.
const (
	HoldsStream           DirKind = iota // a midge stream, possibly damaged
	HoldsLeftovers                       // leftovers of a deletion or restore that a crash interrupted [J-73]
	HoldsNothing                         // an empty directory, as left by a crash during stream creation
	HoldsForeignFiles                    // anything else, such as another program's files
	HoldsCopyAndLeftovers                // a stream that somebody has copied over the leftovers of a deletion
)

// ClassifyDir classifies the content of a directory. A directory counts as midge's only if it contains files that midge
// has written.
func ClassifyDir(fs vfs.FS, dir string) DirKind {
	names, err := fs.List(dir)
	switch {
	// The path is a regular file, or a directory that this process may not read.
	case err != nil:
		return HoldsForeignFiles
	case IsEffectivelyEmpty(fs, dir, names):
		if slices.ContainsFunc(names, func(n string) bool { return metafile.IsLeftoverTempFile(fs, dir, n) }) {
			return HoldsLeftovers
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
	hasStreamFile := slices.Contains(names, StreamFile+".meta") || slices.Contains(names, StreamFile+".meta.old")
	switch {
	case has(clearingFile) && hasStreamFile:
		return HoldsCopyAndLeftovers
	case has(DeletedFile), has(clearingFile):
		return HoldsLeftovers
	case hasStreamFile:
		return HoldsStream
	case has(RestoringFile):
		return HoldsLeftovers
	case metafile.HasSegments(fs, path.Join(dir, MsgsDir)):
		return HoldsStream
	}
	return HoldsForeignFiles
}

// IsEffectivelyEmpty reports whether dir contains nothing but a stream's empty subdirectories and unfinished metadata
// files. A power loss can leave these behind during the creation or removal of a stream. The names argument lists the
// entries of dir.
func IsEffectivelyEmpty(fs vfs.FS, dir string, names []string) bool {
	for _, n := range names {
		if metafile.IsLeftoverTempFile(fs, dir, n) {
			continue
		}
		below, err := fs.List(path.Join(dir, n))
		if err != nil || len(below) > 0 || !slices.Contains([]string{MsgsDir, ConsumersDir, ShortLivedDir}, n) {
			return false
		}
	}
	return true
}

// ErrOtherFiles is returned by ClearStreamDir for a directory that also contains files of other programs.
var ErrOtherFiles = errors.New("holds files that are not midge's")

// ClearStreamDir removes midge's files from a stream's directory, and then the directory itself. The metadata files
// named in removeLast are removed last. If the directory contains other programs' files, they stay in place and the
// result is ErrOtherFiles.
func ClearStreamDir(fs vfs.FS, dir string, removeLast ...string) error {
	for _, sub := range []string{MsgsDir, ConsumersDir, ShortLivedDir} {
		if err := metafile.RemoveMidgeFiles(fs, path.Join(dir, sub)); err != nil {
			return err
		}
	}
	if err := metafile.RemoveMidgeFiles(fs, dir, removeLast...); err != nil {
		return err
	}
	if err := metafile.RemoveMidgeFiles(fs, dir); err != nil {
		return err
	}
	if _, err := fs.List(dir); err == nil {
		return fmt.Errorf("%s %w", dir, ErrOtherFiles)
	}
	return nil
}

// NATSServerDirs lists the subdirectories that nats-server creates in an account's directory.
var NATSServerDirs = []string{"streams", "templates", "__snapshots__", "_js_"}

// FindFreeDir returns the path of an available directory in parent for a new stream. It tries the names from
// CandidateDirName in order, and skips those that are in NATSServerDirs or that inUse reports as taken. It picks the
// first name whose directory is missing or effectively empty.
func FindFreeDir(fs vfs.FS, parent, stream string, inUse func(name string) bool) (dir string, err error) {
	for i := range MaxCandidates {
		name := CandidateDirName(stream, i)
		if slices.ContainsFunc(NATSServerDirs, func(other string) bool { return strings.EqualFold(name, other) }) || inUse(name) {
			continue
		}
		dir := path.Join(parent, name)
		names, err := fs.List(dir)
		if errors.Is(err, vfs.ErrNotExist) || (err == nil && IsEffectivelyEmpty(fs, dir, names)) {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no directory in %s is free for stream %s: other files have all its possible names", parent, stream)
}

// MaxCandidates is the maximum number of directory names that are tried for one stream.
const MaxCandidates = 1000

// CandidateDirName returns the nth possible name for a stream's directory: the stream's name for n == 0, and otherwise
// the stream's name with n as a suffix.
func CandidateDirName(stream string, n int) string {
	if n == 0 {
		return stream
	}
	return fmt.Sprintf("%s.%d", strings.ToValidUTF8(stream[:min(len(stream), maxFileName)], ""), n)
}

// ConsumerMeta is the metadata that is stored for a consumer.
type ConsumerMeta struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created"`
	Start   uint64    `json:"start"` // the first stream sequence that the consumer may deliver
	// Resume is for the deliver policy last_per_subject. Up to this stream sequence the consumer delivers only the last
	// message of each subject; after it, every message.
	Resume uint64              `json:"resume,omitempty"`
	Config *api.ConsumerConfig `json:"config"`
	// Stored is set for a consumer that is configured with mem_storage, but whose state is kept in the stream's store
	// because the consumer is durable or the stream is replicated.
	Stored bool `json:"stored,omitempty"`
	// Refiltered is the stream's last sequence at the time when the consumer's filters were last changed.
	Refiltered uint64 `json:"refiltered,omitempty"`
	// Stranded is for a work queue. Up to this stream sequence, a change of filters or a reset may have left unfinished
	// messages behind the consumer's position.
	Stranded uint64 `json:"stranded,omitempty"`
	// Exclusive is the first stream sequence that neither an earlier consumer of this name, nor this one before its
	// last reset, can have delivered. It is 0 if an earlier release has written the metadata.
	Exclusive uint64 `json:"exclusive,omitempty"`
	// Redirected is when the consumer was last reset, resumed or given other filters, in Unix nanoseconds. No message
	// has waited for it since an earlier time.
	Redirected int64 `json:"redirected,omitempty"`
}

// ConsumerFileName returns the name of a consumer's metadata file in a directory. If a case-insensitive file system
// maps the plain name to another consumer's file, ConsumerFileName returns the name with a digest appended.
func ConsumerFileName(fs vfs.FS, dirName, consumer string) (string, error) {
	name, apart := FileName(consumer), DistinctFileName(consumer)
	if _, err := metafile.Read(fs, dirName, apart); !errors.Is(err, vfs.ErrNotExist) {
		return apart, err
	}
	m, err := metafile.Read(fs, dirName, name)
	// The file cannot be read at the moment, so it is unknown whether it belongs to another consumer.
	if vfs.IsShortage(err) {
		return "", err
	}
	var meta struct{ Name string }
	if err == nil && json.Unmarshal(m.Data, &meta) == nil && meta.Name != consumer {
		return apart, nil
	}
	return name, nil
}

// ShortLivedThreshold is the longest inactive threshold for which an ephemeral consumer counts as short-lived. The file
// of such a consumer is not synced, so it survives the end of the process but may not survive a power loss. That is
// acceptable, because the consumer would expire during the reboot anyway.
const ShortLivedThreshold = time.Minute

// IsShortLived reports whether a consumer is ephemeral and has an inactive threshold of at most ShortLivedThreshold.
func IsShortLived(cfg *api.ConsumerConfig) bool {
	return cfg.Durable == "" && cfg.InactiveThreshold > 0 && cfg.InactiveThreshold <= ShortLivedThreshold
}
