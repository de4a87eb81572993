package migrate

// After a rollback, nats-server writes to the original of a migrated stream. If midge has not written to its copy, the
// original has all that either server has confirmed, and is migrated again. Otherwise only the operator can choose
// between the two, and neither is served until then.

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// errCopyOutdated means that midge's copy lacks changes of the original, and must not be served.
var errCopyOutdated = errors.New("nats-server has written to it since midge migrated it")

// fingerprints identify the state of an original.
type fingerprints struct {
	Stream    string `json:"original"`
	Consumers string `json:"consumers,omitempty"` // empty in the records of earlier versions
}

func takeFingerprints(root fs.FS, ref natsstore.Ref) (f fingerprints, err error) {
	f.Stream, err = natsstore.Fingerprint(root, ref)
	if err == nil {
		f.Consumers, err = natsstore.FingerprintConsumers(root, ref)
	}
	return f, err
}

// hasChangedSince reports whether nats-server has written to the original since old was taken.
func (f fingerprints) hasChangedSince(old fingerprints) bool {
	return f.Stream != old.Stream || (old.Consumers != "" && f.Consumers != old.Consumers)
}

// fingerprintCopy returns a digest of midge's stream in dir, which changes with each change that a client can make.
func (imp *importer) fingerprintCopy(dir string) (string, error) {
	sum := sha256.New()
	if err := errors.Join(imp.describeConfigs(sum, dir), imp.describeStore(sum, path.Join(dir, layout.MsgsDir))); err != nil {
		return "", err
	}
	return hex.EncodeToString(sum.Sum(nil)[:16]), nil
}

func (imp *importer) describeConfigs(sum hash.Hash, dir string) error {
	consumers, err := metafile.List(imp.FS, path.Join(dir, layout.ConsumersDir))
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	files := []string{path.Join(dir, layout.StreamFile)}
	for _, name := range slices.Sorted(slices.Values(consumers)) {
		files = append(files, path.Join(dir, layout.ConsumersDir, name))
	}
	for _, name := range files {
		m, err := metafile.Read(imp.FS, path.Dir(name), path.Base(name))
		if err != nil {
			return err
		}
		fmt.Fprintf(sum, "%s %q\n", path.Base(name), m.Data) // a hash never fails
	}
	return nil
}

func (imp *importer) describeStore(sum hash.Hash, dir string) error {
	names, err := imp.FS.List(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(names, format.IsGuardName) {
		return errors.New("its latest changes may be in the redo log")
	}
	s, err := file.Open(file.Options{FS: imp.FS, Dir: dir, Cipher: imp.Cipher, Key: imp.Key, PreviousKey: imp.PreviousKey})
	if err != nil {
		return err
	}
	st := s.State()
	fmt.Fprintln(sum, st.LastSeq, st.Messages)
	for _, name := range slices.Sorted(slices.Values(s.Consumers())) {
		c, err := s.Consumer(name)
		if err != nil {
			s.DisableWrites(err)
			return errors.Join(err, s.Close())
		}
		position := c.State()
		fmt.Fprintln(sum, name, position.Delivered, position.AckFloor, position.NumPending())
	}
	s.DisableWrites(errors.ErrUnsupported) // the server has yet to recover the store, and to report what it finds
	return s.Close()
}

// removeOutdatedCopy makes way for another migration of a stream whose original has changed. It returns
// errCopyOutdated if that would lose changes of midge's.
func (imp *importer) removeOutdatedCopy(ref natsstore.Ref, rec *importRecord, recordName string) error {
	dir, exists, err := imp.findStreamDir(ref)
	if err != nil {
		return err
	}
	if !imp.mayMigrateAgain(ref, rec, dir, exists) {
		return fmt.Errorf("%w on %s, and midge may have too. To keep midge's stream, move %s out of the store and restart. "+
			"To keep nats-server's, delete the stream, stop midge, and run \"midge store import %s --again %s\"",
			errCopyOutdated, rec.Time.Format(time.DateTime), imp.originalDir(ref), imp.Dir, ref.Name)
	}
	imp.configsByAccount[ref.Account], err = imp.loadOtherStreamConfigs(ref)
	if err != nil || imp.DryRun {
		return err
	}
	if exists {
		if err := metafile.Rename(imp.FS, dir, layout.StreamFile, layout.DeletedFile); err != nil {
			return err
		}
		if err := layout.ClearStreamDir(imp.FS, dir, layout.DeletedFile, checkpointFile); err != nil && !errors.Is(err, layout.ErrOtherFiles) {
			return err
		}
	}
	// After a crash, the old record would make the new copy look changed.
	records, err := layout.FindPart(imp.FS, imp.Dir, layout.ImportedPart)
	if err != nil {
		return err
	}
	return metafile.Remove(imp.FS, records, recordName)
}

// mayMigrateAgain reports whether midge is known to have no changes of its own to a stream. If the stream exists, it is
// in dir. In a cluster, other servers may have such changes once the replicas have stopped waiting for each other.
func (imp *importer) mayMigrateAgain(ref natsstore.Ref, rec *importRecord, dir string, exists bool) bool {
	if !exists {
		return imp.cluster == nil || imp.isRequestedAgain(ref)
	}
	if imp.cluster != nil {
		meta, _, err := layout.ReadStreamFile(imp.FS, dir)
		return err == nil && meta.Migrated != nil
	}
	now, err := imp.fingerprintCopy(dir)
	return err == nil && now == rec.Copy
}

// originalDir returns the directory of an original, for the operator.
func (imp *importer) originalDir(ref natsstore.Ref) string {
	_, dir := imp.natsStoreDir()
	return path.Join(dir, ref.Account, "streams", ref.Name)
}

// refuseWhileInUse returns the error for a stream whose original the process writer uses.
func (imp *importer) refuseWhileInUse(root fs.FS, ref natsstore.Ref, writer string) error {
	inUse := fmt.Errorf("%s still uses it: stop that one first", writer)
	rec, _, err := imp.findImportRecord(ref)
	if err != nil || rec == nil {
		return inUse
	}
	if now, err := takeFingerprints(root, ref); err == nil && now.hasChangedSince(rec.fingerprints) {
		return fmt.Errorf("%w, and %w", errCopyOutdated, inUse)
	}
	return inUse
}
