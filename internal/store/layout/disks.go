package layout

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// An operator may put any directory of a store on a disk of its own. While that disk is not mounted, the directory is
// missing or empty, and a server would take it for new. What it then stores would conflict with the disk's contents. So
// a server does not start if one of these holds: [J-80]
//
//   - A symbolic link leads nowhere.
//   - A directory is empty, and disksFile says that it was a link or a mount point with files in it. It is not the
//     directory that had them, which the server may have emptied just before a crash.
//   - The directory of the journal or of ClusterPart is empty, although other files show that the server has had a
//     journal. This needs no disksFile, which earlier versions did not write.
//
// A directory that the operator has removed is not empty in this sense, and neither is a new disk with its lost+found.

// disksFile is the metadata that has the inode numbers of the links and mount points with files. It is kept both in the
// store_dir and in the state directory, because either may be the one that is absent.
const disksFile = "disks"

// MetaUsableFile is the metadata in ClusterPart that names the meta group, once a majority of the servers has joined
// it.
const MetaUsableFile = "usable"

// Disks holds the links and mount points in a store_dir of the operating system's file system. It is not safe for
// concurrent use.
type Disks struct {
	storeDir string
	// The paths are relative to storeDir.
	separate []string // the links and mount points
	streams  []string // the directories in the accounts' directories

	recorded map[string]uint64 // the content of disksFile
}

// CheckDisks returns an error with a remedy if a part of a store may be on a disk that is not mounted yet. It changes
// nothing.
func CheckDisks(storeDir string) (*Disks, error) {
	d := &Disks{storeDir: storeDir, recorded: make(map[string]uint64)}
	if err := vfs.CheckLinks(storeDir); err != nil {
		return nil, err
	}
	if err := d.visit("."); err != nil {
		return nil, err
	}
	d.readRecord()
	for _, name := range slices.Sorted(maps.Keys(d.recorded)) {
		if isEmptyDir(d.path(name)) && !d.isRecordedDir(name) {
			return nil, d.newEmptyError(name, "it had files on another disk or behind a link")
		}
	}
	return d, d.checkJournal()
}

func (d *Disks) path(name string) string { return path.Join(d.storeDir, name) }

// isRecordedDir reports whether a path is known to lead to the same directory as when it was recorded. A device's
// number may change with each boot, so only the inode's is compared.
func (d *Disks) isRecordedDir(name string) bool {
	inode := vfs.FindInode(d.path(name))
	return inode != 0 && inode == d.recorded[name] && slices.Contains(d.separate, name)
}

// visit checks the entries of a directory that a server would use, and what is below them.
func (d *Disks) visit(dir string) error {
	entries, _ := os.ReadDir(d.path(dir)) // whatever opens the directory reports the error
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		isLink := e.Type()&fs.ModeSymlink != 0
		if !isLink && !e.IsDir() {
			continue
		}
		role := findRole(name)
		if role == unused {
			continue
		}
		if isLink {
			if err := vfs.CheckLinks(d.path(name)); err != nil {
				return err
			}
		}
		if isLink || vfs.OnDifferentDevices(d.path(name), d.path(dir)) {
			d.separate = append(d.separate, name)
		}
		if role == streamParent {
			d.streams = append(d.streams, name)
		}
		if role == leaf {
			continue
		}
		if err := d.visit(name); err != nil {
			return err
		}
	}
	return nil
}

// pathRole is what a path in a store_dir is to CheckDisks.
type pathRole uint8

const (
	unused       pathRole = iota // the server does not read it
	leaf                         // the server reads it
	parent                       // the server reads it, and its entries have roles
	streamParent                 // likewise, and it may be a stream's directory
)

// findRole returns the role of a path that is relative to the store_dir.
func findRole(name string) pathRole {
	for _, p := range StatePlaces {
		if name == p.Dir("") {
			return parent
		}
		if rest, ok := strings.CutPrefix(name, p.Dir("")+"/"); ok {
			return findRoleInState(rest)
		}
	}
	tokens := strings.Split(name, "/")
	switch last := tokens[len(tokens)-1]; {
	case tokens[0] != AccountsDirName:
		return findRoleInState(name) // the former place of the state
	case len(tokens) <= 2:
		return parent
	case len(tokens) == 3 && IsQuarantined(last):
		return unused
	case len(tokens) == 3:
		return streamParent
	case slices.Contains(NATSServerDirs, tokens[2]), isDataName(last), last == MsgsDir, last == ConsumersDir:
		return leaf
	}
	return unused
}

// findRoleInState returns the role of a path that is relative to the state directory.
func findRoleInState(name string) pathRole {
	switch dir, base := path.Split(name); {
	case name == string(ClusterPart):
		return parent
	case isDataName(base), slices.Contains(Parts, Part(name)):
		return leaf
	case dir != "" && raftStoreName.MatchString(base) && !strings.Contains(base, ".old-"):
		return leaf
	}
	return unused
}

// isDataName reports whether a name is that of metadata or of the redo log.
func isDataName(name string) bool {
	return strings.HasSuffix(name, format.MetaSuffix) || name == "redo.wal"
}

// checkJournal returns an error if the journal has left only an empty directory behind.
func (d *Disks) checkJournal() error {
	inUse, err := FindPart(vfs.OS{}, d.storeDir, ClusterPart)
	if err != nil {
		return nil //nolint:nilerr // whatever opens the journal reports it
	}
	hasMetaGroup := func(dir string) bool {
		_, err := metafile.Read(vfs.OS{}, dir, MetaUsableFile)
		return err == nil
	}
	for _, dir := range []string{".", ClusteredPlace.Dir(""), StandalonePlace.Dir("")} {
		cluster := path.Join(dir, string(ClusterPart))
		journal := path.Join(cluster, journalDirName)
		if d.path(cluster) == inUse && isEmptyDir(d.path(journal)) && hasMetaGroup(inUse) {
			return d.newEmptyError(journal, "this server belongs to a meta group")
		}
		if isEmptyDir(d.path(cluster)) && !hasMetaGroup(inUse) && d.hasReplica() {
			return d.newEmptyError(cluster, "this server has replicated streams")
		}
	}
	return nil
}

func (d *Disks) hasReplica() bool {
	return slices.ContainsFunc(d.streams, func(dir string) bool {
		m, _, err := ReadStreamFile(vfs.OS{}, d.path(dir))
		return err == nil && m.Group != ""
	})
}

func (d *Disks) newEmptyError(name, evidence string) error {
	return fmt.Errorf("%s is empty, although %s: mount its disk; if its data is lost for good, remove it or create any file in it",
		d.path(name), evidence)
}

// isEmptyDir reports whether name is known to be a directory without entries.
func isEmptyDir(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // it was only read
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

func (d *Disks) recordDirs() []string {
	return []string{d.storeDir, FindStateDir(vfs.OS{}, d.storeDir)}
}

// readRecord reads both copies of disksFile. A copy that is missing or damaged proves nothing.
func (d *Disks) readRecord() {
	for _, dir := range d.recordDirs() {
		var inodes map[string]uint64
		if m, err := metafile.Read(vfs.OS{}, dir, disksFile); err == nil && json.Unmarshal(m.Data, &inodes) == nil {
			maps.Copy(d.recorded, inodes)
		}
	}
}

// NeedsRecord reports whether Record has anything to do.
func (d *Disks) NeedsRecord() bool { return len(d.separate)+len(d.recorded) > 0 }

// Record saves which links and mount points have files, if that has changed. A server calls it from time to time,
// because it may itself fill or empty such a directory. One copy is enough, as in a read-only store_dir around a
// writable volume.
func (d *Disks) Record() error {
	filled := make(map[string]uint64)
	for _, name := range d.separate {
		if !isEmptyDir(d.path(name)) {
			filled[name] = vfs.FindInode(d.path(name))
		}
	}
	if maps.Equal(filled, d.recorded) {
		return nil
	}
	text, err := json.Marshal(filled)
	if err != nil {
		return err
	}
	var failures []error
	dirs := d.recordDirs()
	for _, dir := range dirs {
		if err := metafile.Write(vfs.OS{}, dir, disksFile, text); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) == len(dirs) {
		return errors.Join(failures...)
	}
	d.recorded = filled
	return nil
}
