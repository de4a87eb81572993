package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The files of nats-server share the store directory with midge's own streams:
//
//	<dir>/jetstream/<account>/streams/<stream>/     the original, which is only read
//	<dir>/jetstream/<account>/.importing-<stream>/  the copy, until it is complete and verified
//	<dir>/jetstream/<account>/<stream>/             the finished copy, an ordinary midge stream
//	<state directory>/imported/*.meta               an import record for each migrated stream
//
// A single rename turns the finished copy into a stream. The checkpoint file stays in the renamed directory, so that
// after a crash right after the rename the stream is still recognized as migrated rather than created in midge. The
// import record outlives the stream, so that a stream that was deleted in midge is not migrated again.
const checkpointFile = "importing"

// Options select the streams to migrate, and their destination.
type Options struct {
	// FS is the file system that holds midge's streams. If it is nil, the operating system's is used.
	FS vfs.FS
	// Dir is the directory of the server's streams.
	Dir string
	// Originals is the directory with nats-server's files, which has a subdirectory for each account. If it is nil,
	// those files are looked for on the disk, under Dir.
	Originals fs.FS
	// Free returns the number of free bytes on the disk that contains dir. If it is nil, free space is not checked.
	Free func(dir string) int64
	// Cipher, Key and PreviousKey are the encryption settings of midge's streams. The same keys are used to decrypt
	// the originals.
	Cipher           file.Cipher
	Key, PreviousKey []byte

	// DryRun makes Import read everything but write nothing.
	DryRun bool
	// Configs maps stream names to JSON configurations that replace the stored ones. It is meant for streams whose
	// stored configuration cannot be read or used.
	Configs map[string][]byte
	// Again lists the names of streams to migrate a second time. Their earlier copies must have been deleted from
	// midge.
	Again []string
	// Alone names the clustered streams to serve from the local replica, without waiting for the other replicas. It
	// also applies to streams that were migrated earlier.
	Alone []string
	// Closing Stop interrupts the migration after the current message block. The next call of Import resumes from
	// there.
	Stop <-chan struct{}
	// Progress is called with a text that describes the progress.
	Progress func(text string)

	standBy <-chan struct{} // closed when this server becomes a standby; has the same effect as Stop
}

// Result is the outcome of migrating one stream.
type Result struct {
	Account, Stream string
	Messages, Bytes uint64
	Consumers       int
	// Done is set if the stream has been migrated or, in a dry run, if it could be migrated.
	Done bool
	// Before is set if an earlier run had already migrated the stream.
	Before bool
	// Err is the reason why the stream was not migrated.
	Err error
	// Notes describe damage in the original, and ways in which the migrated stream differs from it.
	Notes []string

	original fingerprints // before it was read
}

// importer migrates the streams that nats-server has stored in this server's directory.
type importer struct {
	Options
	keys             natsstore.Keys
	configsByAccount map[string][]*api.StreamConfig // configurations of midge's existing streams, by account
	cluster          *natsstore.Cluster             // the nats-server cluster that the server belonged to, or nil

	streamNumber, numStreams int   // the stream being migrated is number streamNumber (from 1) of numStreams
	reportedPercent          int   // the progress last reported for the current stream, or -1
	plannedBytes             int64 // in a dry run, the disk space that the streams checked so far would need
}

// Import migrates the streams that a nats-server has stored in the directory o.Dir. No server may use the directory
// during the call. The originals are only read, never changed or removed.
func Import(o Options) (list []Result, err error) {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	root, dir := o.natsStoreDir()
	if root == nil {
		return nil, nil
	}
	refs, listErr := natsstore.List(root)
	if listErr != nil {
		listErr = withOperatorAdvice(listErr)
	}
	if len(refs) == 0 {
		return nil, listErr
	}
	if !o.DryRun {
		unlock, lockErr := layout.CreateAndLock(o.FS, o.Dir, layout.StandalonePlace)
		if lockErr != nil {
			return nil, fmt.Errorf("%s: %w", o.Dir, withOperatorAdvice(lockErr))
		}
		defer func() { err = errors.Join(err, unlock()) }()
	}
	imp := &importer{Options: o.withKeyedFS(), numStreams: len(refs), keys: o.keys(), configsByAccount: make(map[string][]*api.StreamConfig)}
	writer := ""
	if dir != "" && !o.DryRun {
		writer = findProcessUsingStreams(dir, root, refs)
	}
	var clusterErr error
	if writer == "" {
		clusterErr = imp.importNATSClusterMeta(root)
	}
	for i, ref := range refs {
		imp.streamNumber, imp.reportedPercent = i+1, -1
		r := Result{Account: ref.Account, Stream: ref.Name}
		if writer == "" {
			r.Err = imp.importStream(root, ref, &r)
		} else {
			r.Err = imp.refuseWhileInUse(root, ref, writer)
		}
		r.Done = r.Err == nil
		list = append(list, r)
		if errors.Is(r.Err, errStopped) {
			break
		}
	}
	// The nats-server may still be running during a dry run, so do not report changes to the originals.
	if o.DryRun {
		return list, errors.Join(listErr, clusterErr)
	}
	for i := range list {
		r := &list[i]
		if !r.Done || r.Before {
			continue
		}
		if now, err := takeFingerprints(root, natsstore.Ref{Account: r.Account, Name: r.Stream}); err == nil && now.hasChangedSince(r.original) {
			r.Done = false
			r.Err = fmt.Errorf("%w: stop that server, and start again", errCopyOutdated)
		}
	}
	return list, errors.Join(listErr, clusterErr)
}

// withKeyedFS returns o with a file system on which configurations are encrypted.
func (o Options) withKeyedFS() Options {
	o.FS = layout.KeyedFS{FS: o.FS, Cipher: o.Cipher, Key: o.Key, PreviousKey: o.PreviousKey}
	return o
}

// natsStoreDir returns the directory with nats-server's files, both as a file system and as a path. root is nil if
// there is no directory to search. dir is "" if the files are not in the operating system's file system. The directory
// is normally o.Dir plus "jetstream": nats-server appends that name unless store_dir already ends in it.
func (o *Options) natsStoreDir() (root fs.FS, dir string) {
	if o.Originals != nil {
		return o.Originals, ""
	}
	if _, ok := o.FS.(vfs.OS); !ok {
		return nil, ""
	}
	if path.Base(o.Dir) == "jetstream" {
		if list, err := natsstore.List(os.DirFS(o.Dir)); err == nil && len(list) > 0 {
			return diskDir{o.Dir}, o.Dir
		}
	}
	dir = path.Join(o.Dir, "jetstream")
	return diskDir{dir}, dir
}

// keys returns the encryption keys that nats-server may have used.
func (o *Options) keys() natsstore.Keys { return natsstore.Keys{string(o.Key), string(o.PreviousKey)} }

// diskDir is an fs.FS like os.DirFS, except that its errors contain the full path of the file.
type diskDir struct{ dir string }

func (d diskDir) Open(name string) (fs.File, error) {
	f, err := os.DirFS(d.dir).Open(name)
	return f, d.withFullPath(err)
}

// Stat implements fs.StatFS.
func (d diskDir) Stat(name string) (fs.FileInfo, error) {
	i, err := fs.Stat(os.DirFS(d.dir), name)
	return i, d.withFullPath(err)
}

func (d diskDir) withFullPath(err error) error {
	if e, ok := err.(*fs.PathError); ok { //nolint:errorlint // os.DirFS returns the PathError unwrapped
		e.Path = path.Join(d.dir, e.Path)
	}
	return err
}

func (imp *importer) isStopRequested() bool {
	select {
	case <-imp.Stop: // never ready if Stop is nil
		return true
	case <-imp.standBy:
		return true
	default:
		return false
	}
}

// showProgress passes a stream's progress to the Progress callback, unless the percentage is unchanged.
func (imp *importer) showProgress(s *natsstore.Stream, percent int) {
	if percent == imp.reportedPercent || imp.Progress == nil {
		return
	}
	imp.reportedPercent = percent
	imp.Progress(fmt.Sprintf("migrating '%s > %s' from nats-server's files, stream %d of %d: %d %%",
		s.Account, s.Name, imp.streamNumber, imp.numStreams, percent))
}

// importStream migrates one stream.
func (imp *importer) importStream(root fs.FS, ref natsstore.Ref, r *Result) error {
	now, err := takeFingerprints(root, ref)
	if err != nil {
		return withOperatorAdvice(err)
	}
	r.original = now
	if done, err := imp.checkAlreadyMigrated(root, ref, r); done || err != nil {
		return err
	}
	s, err := natsstore.OpenStream(root, ref, imp.keys)
	if err != nil {
		return withOperatorAdvice(err)
	}
	if imp.cluster != nil {
		imp.cluster.Advance(s)
	}
	imp.showProgress(s, 0)
	r.Consumers = len(s.Consumers)
	cfg, replicas, err := imp.chooseConfig(s)
	if err != nil {
		return err
	}
	if replicas > 1 && (imp.cluster == nil || slices.Contains(imp.Alone, ref.Name)) {
		r.Notes = append(r.Notes, fmt.Sprintf("it had %d replicas and has one now", replicas))
	}
	if err := imp.checkSubjectOverlap(ref, cfg); err != nil {
		return err
	}
	si := &streamImport{
		imp: imp, original: s, config: cfg, replicas: replicas, dir: path.Join(imp.accountDir(ref.Account), layout.ImportingPrefix+layout.FileName(ref.Name)),
	}
	defer func() { r.Notes = append(r.Notes, s.Notes...) }()
	if err := si.prepareDir(now.Stream); err != nil {
		return withOperatorAdvice(err)
	}
	if err := imp.checkSpace(s, si.checkpoint.BlocksCopied); err != nil {
		return si.abortCopy(err)
	}
	if imp.DryRun {
		return si.countMessages(r)
	}
	err = si.copyAndCompare()
	// The copy was resumed, and a power loss may have damaged its earlier part. Start over, but only once.
	if errors.Is(err, errCopyDiffers) && si.resumed {
		err = layout.ClearStreamDir(imp.FS, si.dir, checkpointFile)
		if err == nil {
			si = &streamImport{imp: imp, original: s, config: cfg, replicas: replicas, dir: si.dir}
			err = si.prepareDir(now.Stream)
		}
		if err == nil {
			err = si.copyAndCompare()
		}
	}
	if err != nil {
		return si.abortCopy(err)
	}
	st := si.finalState
	r.Messages, r.Bytes = st.Messages, st.Bytes
	if again, err := takeFingerprints(root, ref); err != nil || again != now {
		return si.abortCopy(errors.Join(errOriginalChanged, err))
	}
	return si.installCopiedStream(now)
}

var (
	errOriginalChanged = errors.New("a nats-server still writes to it: stop that one first")
	errStreamExists    = errors.New("midge has a stream of that name already, which stays as it is")
)

// withOperatorAdvice adds advice for the operator to an error caused by missing permissions or a wrong encryption key.
// It returns other errors unchanged.
func withOperatorAdvice(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: midge's user has to be allowed to read and write there", err)
	case errors.Is(err, natsstore.ErrKey):
		return fmt.Errorf("%w: the jetstream block needs the key that nats-server had, also as prev_key", err)
	}
	return err
}

// chooseConfig returns the configuration for the migrated stream and the number of replicas that the original had. A
// configuration that the operator has supplied takes precedence over the stored one.
func (imp *importer) chooseConfig(s *natsstore.Stream) (cfg *api.StreamConfig, replicas int, err error) {
	text, err := s.Config, s.ConfigErr
	if named, ok := imp.Configs[s.Name]; ok {
		text, err = named, nil
	}
	if err == nil {
		cfg, replicas, err = parseStreamConfig(text, s.Name)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%w: name a configuration with midge store import %s --config FILE", err, imp.Dir)
	}
	return cfg, replicas, nil
}

// checkSpace returns an error if the disk lacks the space for the blocks of s that remain after the first copiedBlocks.
func (imp *importer) checkSpace(s *natsstore.Stream, copiedBlocks int) error {
	if imp.Free == nil {
		return nil
	}
	blocks := int64(max(s.Blocks(), 1))
	need := s.Bytes / blocks * (blocks - min(int64(copiedBlocks), blocks)) / 10 * 11
	if free := imp.Free(path.Join(imp.Dir, layout.AccountsDirName)) - imp.plannedBytes; need > free {
		const mib = 1 << 20
		return fmt.Errorf("the disk has no space for a copy: it needs %.1f MiB, and %.1f MiB are left", float64(need)/mib, float64(max(free, 0))/mib)
	}
	if imp.DryRun {
		imp.plannedBytes += need
	}
	return nil
}

// prepareDir prepares the directory for the copy. If an earlier attempt has left a checkpoint, and the original still
// has the same fingerprint, the migration resumes from that checkpoint. Otherwise prepareDir creates an empty
// directory.
func (si *streamImport) prepareDir(fingerprint string) error {
	si.checkpoint = checkpoint{Fingerprint: fingerprint, Began: time.Now().UTC()}
	if si.imp.DryRun {
		return nil
	}
	m, err := metafile.Read(si.imp.FS, si.dir, checkpointFile)
	if err == nil {
		var mark checkpoint
		if json.Unmarshal(m.Data, &mark) == nil && mark.Fingerprint == fingerprint {
			si.checkpoint, si.resumed = mark, true
			return nil
		}
	}
	names, listErr := si.imp.FS.List(si.dir)
	existsWithoutCheckpoint := err != nil && !errors.Is(listErr, vfs.ErrNotExist)
	if existsWithoutCheckpoint && (listErr != nil || !layout.IsEffectivelyEmpty(si.imp.FS, si.dir, names)) {
		return fmt.Errorf("there is something else in %s", si.dir)
	}
	if err := layout.ClearStreamDir(si.imp.FS, si.dir, checkpointFile); err != nil {
		return err
	}
	if err := si.imp.FS.MkdirAll(si.dir); err != nil {
		return err
	}
	if err := metafile.Write(si.imp.FS, si.dir, checkpointFile, []byte("{}")); err != nil {
		return errors.Join(err, layout.ClearStreamDir(si.imp.FS, si.dir, checkpointFile))
	}
	return nil
}

// abortCopy removes the unfinished copy after the error err, and returns the error to report. It removes nothing if the
// migration was only interrupted, or in a dry run.
func (si *streamImport) abortCopy(err error) error {
	if errors.Is(err, errStopped) || si.imp.DryRun {
		return err
	}
	if vfs.IsNoSpace(err) {
		err = fmt.Errorf("the disk has no space for a copy: %w", err)
	}
	return errors.Join(withOperatorAdvice(err), layout.ClearStreamDir(si.imp.FS, si.dir, checkpointFile))
}

// installCopiedStream turns the finished copy into a stream: it writes the stream's metadata, renames the directory to
// its final name, and saves the import record.
func (si *streamImport) installCopiedStream(original fingerprints) error {
	fs, ref := si.imp.FS, si.original.Ref
	created := si.original.Created
	if cl := si.imp.cluster; cl != nil && cl.Streams[ref] != nil {
		created = cl.Streams[ref].Created
	}
	// The creation time is stored in the original's configuration file, which may be lost.
	if created.IsZero() {
		created = si.checkpoint.Began
	}
	target, taken, err := si.imp.findStreamDir(ref)
	if err == nil && taken {
		err = errStreamExists
	}
	meta := layout.StreamFileMeta{StreamMeta: layout.StreamMeta{Name: ref.Name, Created: created, Config: si.config}, Migrated: si.logPosition}
	if subdir := path.Base(target); subdir != ref.Name {
		meta.DirName = subdir
	}
	if err == nil {
		err = errors.Join(layout.ClearShutdownMarker(fs, si.imp.Dir), layout.WriteStreamFile(fs, si.dir, &meta))
	}
	if err != nil {
		return si.abortCopy(err)
	}
	// A crash may have left an empty directory under the target name.
	if err := layout.ClearStreamDir(fs, target); err != nil {
		return si.abortCopy(err)
	}
	if err := fs.Rename(si.dir, target); err != nil {
		return si.abortCopy(err)
	}
	si.imp.configsByAccount[ref.Account] = append(si.imp.configsByAccount[ref.Account], si.config)
	if err := fs.SyncDir(path.Dir(target)); err != nil {
		return err
	}
	copied, _ := si.imp.fingerprintCopy(target) // without it, the copy counts as changed
	return si.imp.saveImportRecord(ref, original, copied)
}

// countMessages counts the original's messages and bytes for a dry run, without copying them.
func (si *streamImport) countMessages(r *Result) error {
	t, err := si.original.Count(func(done, total int) error {
		si.imp.showProgress(si.original, 100*done/total)
		if si.imp.isStopRequested() {
			return errStopped
		}
		return nil
	})
	r.Messages, r.Bytes = t.Messages, t.Bytes
	return err
}
