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

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The files of nats-server are beside midge's own streams:
//
//	<dir>/jetstream/<account>/streams/<stream>/     the original, which is only read
//	<dir>/jetstream/<account>/.importing-<stream>/  the copy, until it is complete and compared
//	<dir>/jetstream/<account>/<stream>/             the copy, as any stream
//	<dir>/imported/*.meta                           one for each stream that was migrated
//
// One rename makes the copy a stream. Its directory contains the checkpoint, so that after a crash right after
// the rename the stream is not mistaken for midge's own. The record in imported outlives the stream: a stream
// that was deleted here does not come back.
const (
	importingName = "importing"
	importedDir   = "imported"
)

// Options select the streams to migrate, and their destination.
type Options struct {
	// FS is where the server's streams are; nil is the disk.
	FS vfs.FS
	// Dir is the directory of the server's streams.
	Dir string
	// Originals is where the nats-server has kept its accounts; nil means Dir on the disk.
	Originals fs.FS
	// Free returns the free bytes on a directory's disk; nil if that is not known.
	Free func(dir string) int64
	// Cipher, Key and PreviousKey are those of midge's streams. The originals are read
	// with the same keys.
	Cipher           file.Cipher
	Key, PreviousKey []byte

	// DryRun reads everything and writes nothing.
	DryRun bool
	// Configs are the configurations of streams whose own cannot be read or used,
	// as JSON, by the streams' names.
	Configs map[string][]byte
	// Again names already migrated streams to migrate once more. They must have been deleted from midge.
	Again []string
	// Alone names streams of a cluster whose local replica is served without waiting for the other replicas,
	// even if they were migrated before.
	Alone []string
	// Stop ends the migration between two blocks. The next call resumes from there.
	Stop <-chan struct{}
	// Progress is called with a text that describes the progress.
	Progress func(text string)

	standBy <-chan struct{} // closed when another server leads; acts like Stop
}

// Result is the outcome of migrating one stream.
type Result struct {
	Account, Stream string
	Messages, Bytes uint64
	Consumers       int
	// Done is set if midge has the stream now, or would have it after a dry run.
	Done bool
	// Before is set if it was migrated earlier.
	Before bool
	// Err is why it was not migrated.
	Err error
	// Notes describe what is different or damaged.
	Notes []string

	original string // the fingerprint that it had
}

// importer migrates what nats-server has stored in this server's directory.
type importer struct {
	Options
	keys    natsstore.Keys
	present map[string][]*api.StreamConfig // midge's streams, by account
	cluster *natsstore.Cluster             // that the server belonged to, nil for none

	number, total int // of streams
	percent       int
	planned       int64 // bytes of the disk that a dry run would have used
}

// Import migrates the streams that a nats-server has stored in a server's directory, which no server may use
// meanwhile. The originals are only read, and are kept.
func Import(o Options) (list []Result, err error) {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	root, dir := o.originals()
	if root == nil {
		return nil, nil
	}
	refs, listErr := natsstore.List(root)
	if listErr != nil {
		listErr = withAdvice(listErr)
	}
	if len(refs) == 0 {
		return nil, listErr
	}
	if !o.DryRun {
		unlock, lockErr := o.FS.Lock(o.Dir)
		if lockErr != nil {
			return nil, fmt.Errorf("%s: %w", o.Dir, withAdvice(lockErr))
		}
		defer func() { err = errors.Join(err, unlock()) }()
	}
	imp := &importer{Options: o, total: len(refs), keys: o.keys(), present: make(map[string][]*api.StreamConfig)}
	writer := ""
	if dir != "" && !o.DryRun {
		writer = userOf(dir, root, refs)
	}
	var clusterErr error
	if writer == "" {
		clusterErr = imp.openCluster(root)
	}
	for i, ref := range refs {
		imp.number, imp.percent = i+1, -1
		r := Result{Account: ref.Account, Stream: ref.Name}
		if writer == "" {
			r.Err = imp.importStream(root, ref, &r)
		} else {
			r.Err = fmt.Errorf("%s still uses it: stop that one first", writer)
		}
		r.Done = r.Err == nil
		list = append(list, r)
		if errors.Is(r.Err, errStopped) {
			break
		}
	}
	if o.DryRun { // the server may still run
		return list, errors.Join(listErr, clusterErr)
	}
	for i := range list {
		r := &list[i]
		if now, err := natsstore.Fingerprint(root, natsstore.Ref{Account: r.Account, Name: r.Stream}); r.Done && !r.Before && err == nil && now != r.original {
			r.Notes = append(r.Notes, imp.describeChange(r.Stream, time.Now()))
		}
	}
	return list, errors.Join(listErr, clusterErr)
}

// originals returns where nats-server keeps its accounts: it adds "jetstream" to a store_dir that does not end
// in it. root is nil if there is no such place; dir is "" if root is not a directory on the disk.
func (o *Options) originals() (root fs.FS, dir string) {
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

// keys returns the keys that nats-server may have used.
func (o *Options) keys() natsstore.Keys { return natsstore.Keys{string(o.Key), string(o.PreviousKey)} }

// diskDir is a directory on the disk whose errors have the whole path.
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
	if e, ok := err.(*fs.PathError); ok { //nolint:errorlint // as os.DirFS returns it
		e.Path = path.Join(d.dir, e.Path)
	}
	return err
}

func (imp *importer) stopped() bool {
	select {
	case <-imp.Stop: // never, if it is nil
		return true
	case <-imp.standBy:
		return true
	default:
		return false
	}
}

// showProgress reports a stream's progress, once for each percent.
func (imp *importer) showProgress(s *natsstore.Stream, percent int) {
	if percent == imp.percent || imp.Progress == nil {
		return
	}
	imp.percent = percent
	imp.Progress(fmt.Sprintf("taking over '%s > %s' from nats-server's files, stream %d of %d: %d %%", s.Account, s.Name, imp.number, imp.total, percent))
}

// importStream migrates one stream.
func (imp *importer) importStream(root fs.FS, ref natsstore.Ref, r *Result) error {
	now, err := natsstore.Fingerprint(root, ref)
	if err != nil {
		return withAdvice(err)
	}
	r.original = now
	if done, err := imp.findEarlier(ref, now, r); done || err != nil {
		return err
	}
	s, err := natsstore.OpenStream(root, ref, imp.keys)
	if err != nil {
		return withAdvice(err)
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
	if err := imp.checkSubjects(ref, cfg); err != nil {
		return err
	}
	si := &streamImport{imp: imp, from: s, config: cfg, replicas: replicas, dir: path.Join(imp.accountDir(ref.Account), layout.ImportingPrefix+layout.FileName(ref.Name))}
	defer func() { r.Notes = append(r.Notes, s.Notes...) }()
	if err := si.prepareDir(now); err != nil {
		return withAdvice(err)
	}
	if err := imp.checkSpace(s, si.checkpoint.Copied); err != nil {
		return si.giveUp(err)
	}
	if imp.DryRun {
		return si.countMessages(r)
	}
	err = si.copyAndCompare()
	if errors.Is(err, errDiffers) && si.resumed { // a power cut may have damaged the earlier attempt
		if err = layout.Clear(imp.FS, si.dir, importingName); err == nil {
			si = &streamImport{imp: imp, from: s, config: cfg, replicas: replicas, dir: si.dir}
			err = si.prepareDir(now)
		}
		if err == nil {
			err = si.copyAndCompare()
		}
	}
	if err != nil {
		return si.giveUp(err)
	}
	st := si.result
	r.Messages, r.Bytes = st.Messages, st.Bytes
	if again, err := natsstore.Fingerprint(root, ref); err != nil || again != now {
		return si.giveUp(errors.Join(errWritten, err))
	}
	return si.installCopy(now)
}

var (
	errWritten = errors.New("a nats-server still writes to it: stop that one first")
	errOwn     = errors.New("midge has a stream of that name already, which stays as it is")
)

// withAdvice adds what to do to an error about files that cannot be read or written.
func withAdvice(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: midge's user has to be allowed to read and write there", err)
	case errors.Is(err, natsstore.ErrKey):
		return fmt.Errorf("%w: the jetstream block needs the key that nats-server had, also as prev_key", err)
	}
	return err
}

// chooseConfig returns the stream's configuration, the operator's or else its own, and how many replicas it
// had.
func (imp *importer) chooseConfig(s *natsstore.Stream) (cfg *api.StreamConfig, replicas int, err error) {
	text, err := s.Config, s.ConfigErr
	if named, ok := imp.Configs[s.Name]; ok {
		text, err = named, nil
	}
	if err == nil {
		cfg, replicas, err = readStream(text, s.Name)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%w: name a configuration with midge store import %s --config FILE", err, imp.Dir)
	}
	return cfg, replicas, nil
}

// checkSpace returns an error if the disk has no space for what is not copied yet.
func (imp *importer) checkSpace(s *natsstore.Stream, copied int) error {
	if imp.Free == nil {
		return nil
	}
	blocks := int64(max(s.Blocks(), 1))
	need := s.Bytes / blocks * (blocks - min(int64(copied), blocks)) / 10 * 11
	if free := imp.Free(imp.Dir) - imp.planned; need > free {
		const mib = 1 << 20
		return fmt.Errorf("the disk has no room for a copy: it needs %.1f MiB, and %.1f MiB are left", float64(need)/mib, float64(max(free, 0))/mib)
	}
	if imp.DryRun {
		imp.planned += need
	}
	return nil
}

// prepareDir resumes from the checkpoint of an earlier attempt, or else creates an empty directory.
func (si *streamImport) prepareDir(original string) error {
	si.checkpoint = checkpoint{Original: original, Began: time.Now().UTC()}
	if si.imp.DryRun {
		return nil
	}
	m, err := metafile.Read(si.imp.FS, si.dir, importingName)
	if err == nil {
		var mark checkpoint
		if json.Unmarshal(m.Data, &mark) == nil && mark.Original == original {
			si.checkpoint, si.resumed = mark, true
			return nil
		}
	}
	names, listErr := si.imp.FS.List(si.dir)
	if err != nil && !errors.Is(listErr, vfs.ErrNotExist) && (listErr != nil || !layout.IsHollow(si.imp.FS, si.dir, names)) {
		return fmt.Errorf("there is something else in %s", si.dir)
	}
	if err := layout.Clear(si.imp.FS, si.dir, importingName); err != nil {
		return err
	}
	if err := si.imp.FS.MkdirAll(si.dir); err != nil {
		return err
	}
	if err := metafile.Write(si.imp.FS, si.dir, importingName, []byte("{}")); err != nil {
		return errors.Join(err, layout.Clear(si.imp.FS, si.dir, importingName))
	}
	return nil
}

// giveUp removes the copy, unless it was only interrupted or this is a dry run.
func (si *streamImport) giveUp(err error) error {
	if errors.Is(err, errStopped) || si.imp.DryRun {
		return err
	}
	if vfs.IsNoSpace(err) {
		err = fmt.Errorf("the disk has no room for a copy: %w", err)
	}
	return errors.Join(withAdvice(err), layout.Clear(si.imp.FS, si.dir, importingName))
}

// installCopy makes the copy a stream.
func (si *streamImport) installCopy(original string) error {
	fs, ref := si.imp.FS, si.from.Ref
	created := si.from.Created
	if cl := si.imp.cluster; cl != nil && cl.Streams[ref] != nil {
		created = cl.Streams[ref].Created
	}
	if created.IsZero() { // it was lost with the configuration
		created = si.checkpoint.Began
	}
	target, taken, err := si.imp.findPlace(ref)
	if err == nil && taken {
		err = errOwn
	}
	meta := layout.PlacedMeta{StreamMeta: layout.StreamMeta{Name: ref.Name, Created: created, Config: si.config}, Migrated: si.migrated}
	if subdir := path.Base(target); subdir != ref.Name {
		meta.DirName = subdir
	}
	var text []byte
	if err == nil {
		text, err = json.Marshal(&meta)
	}
	if err == nil {
		err = errors.Join(layout.NoteRunning(fs, si.imp.Dir), metafile.Write(fs, si.dir, layout.StreamFile, text))
	}
	if err != nil {
		return si.giveUp(err)
	}
	if err := layout.Clear(fs, target); err != nil { // a crash may have left it, with nothing in it
		return si.giveUp(err)
	}
	if err := fs.Rename(si.dir, target); err != nil {
		return si.giveUp(err)
	}
	si.imp.present[ref.Account] = append(si.imp.present[ref.Account], si.config)
	if err := fs.SyncDir(path.Dir(target)); err != nil {
		return err
	}
	return si.imp.saveRecord(ref, original)
}

// countMessages reads the messages without copying them.
func (si *streamImport) countMessages(r *Result) error {
	t, err := si.from.Count(func(done, total int) error {
		si.imp.showProgress(si.from, 100*done/total)
		if si.imp.stopped() {
			return errStopped
		}
		return nil
	})
	r.Messages, r.Bytes = t.Messages, t.Bytes
	return err
}
