package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/logging"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// storeFlags are the flags of midge store that specify how streams are encrypted on disk.
type storeFlags struct {
	key, previousKey, cipher string
	config                   string // server configuration file to read the keys and cipher from
}

func (p *program) storeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "store",
		Short: "Check or repair streams on disk, or import those of a nats-server",
		Long: `Check or repair streams on disk, or import those of a nats-server, while no server
uses them.

DIR is the server's store_dir, or any directory in it: an account's or a stream's.`,
		Example: `  midge store check /var/lib/midge
  midge store repair /var/lib/midge/jetstream/APP/ORDERS`,
	}
	var f storeFlags
	c.PersistentFlags().StringVar(&f.key, "key", "", "the key that streams are encrypted with ($MIDGE_STORE_KEY)")
	c.PersistentFlags().StringVar(&f.previousKey, "prev-key", "", "the previous key, if it was changed")
	c.PersistentFlags().StringVar(&f.cipher, "cipher", "chacha", "chacha or aes")
	check := &cobra.Command{
		Use:   "check DIR",
		Short: "Read every byte and report damage; nothing is changed",
		Long: `Read every byte of the streams in a directory and report damage. Nothing is changed.
Exit status 1 if there is damage. A loss that repair has recorded does not count.`,
		Example: `  midge store check /var/lib/midge --config /etc/midge/midge.conf`,
		Args:    requireOneArgument,
		RunE:    func(_ *cobra.Command, args []string) error { return p.checkStores(args[0], &f) },
	}
	repair := &cobra.Command{
		Use:   "repair DIR",
		Short: "Repair damaged streams; damaged files are kept",
		Long: `Repair the streams in a directory. Readable messages stay, the sequence numbers of lost ones
are recorded, and each damaged file is kept beside the stream as lost-*.
Replicas and a cluster's own files are not changed: the server repairs them from the other servers.`,
		Example: `  midge store repair /var/lib/midge`,
		Args:    requireOneArgument,
		RunE:    func(_ *cobra.Command, args []string) error { return p.repairStores(args[0], &f) },
	}
	for _, each := range []*cobra.Command{check, repair} {
		each.Flags().StringVar(&f.config, "config", "", "the server's configuration, for the key")
	}
	c.AddCommand(check, repair, p.storeImportCommand(&f))
	return c
}

// storeOptions returns the options for opening a stream's store.
func (p *program) storeOptions(dir string, f *storeFlags) (file.Options, error) {
	o := file.Options{FS: vfs.OS{}, Dir: dir}
	key := f.key
	if key == "" {
		key = p.getenv("MIDGE_STORE_KEY")
	}
	if key == "" {
		return o, nil
	}
	o.Key, o.PreviousKey = []byte(key), []byte(f.previousKey)
	switch f.cipher {
	case "chacha":
		o.Cipher = file.ChaCha
	case "aes":
		o.Cipher = file.AESGCM
	default:
		return o, remedy.With(fmt.Errorf("unknown cipher %q", f.cipher), "it is chacha or aes")
	}
	return o, nil
}

// eachStream calls fn for every stream under dir, and prints any errors that fn returns. If there were any, the command
// exits with status 1.
func (p *program) eachStream(dir string, f *storeFlags, fn func(dir string, o file.Options) error) error {
	if f.config != "" {
		if _, err := readStreamOrServerConfig(f.config, f, map[string][]byte{}); err != nil {
			return err
		}
	}
	dirs, err := findStores(filepath.Clean(dir), map[string]bool{})
	if err != nil {
		return remedy.With(err, "name the store_dir of a server, or a directory in it")
	}
	if len(dirs) == 0 && !isInStoreDir(dir) {
		return remedy.With(fmt.Errorf("no streams in %s", dir), "name the store_dir of a server, or a directory in it")
	}
	streams := 0
	bad := 0
	locked := false
	isHistoryBad := false
	for _, d := range dirs {
		if layout.ClassifyDir(vfs.OS{}, d) == layout.HoldsLeftovers {
			fmt.Fprintf(p.stdout, "%s: left by the interrupted removal or creation of a stream; the server removes it\n", d)
			continue
		}
		if !isHistoryDir(d) {
			streams++
		}
		o, err := p.storeOptions(d, f)
		if err != nil {
			return err
		}
		if err := fn(d, o); errors.Is(err, vfs.ErrLocked) {
			return remedy.With(err, "stop the server first")
		} else if err != nil {
			if isHistoryDir(d) {
				isHistoryBad = true
			} else {
				bad++
			}
			locked = locked || errors.Is(err, store.ErrKey) || errors.Is(err, natsstore.ErrKey)
			fmt.Fprintf(p.stdout, "  %v\n", err)
		}
	}
	if locked {
		fmt.Fprintln(p.stdout, "use --config with the server's configuration, which has the key")
	}
	fmt.Fprintf(p.stdout, "%s, %d with problems\n", wording.Count(streams, "stream"), bad)
	if isHistoryBad {
		fmt.Fprintln(p.stdout, "the history of failures has problems")
	}
	if bad > 0 || isHistoryBad {
		return silentExitError(1)
	}
	return nil
}

// isStreamDir reports whether dir contains the configuration file of a midge stream, even a damaged one.
func isStreamDir(dir string) bool {
	_, err := metafile.Read(vfs.OS{}, dir, "stream")
	return !errors.Is(err, fs.ErrNotExist)
}

// progressWriter returns the writer for progress lines, which are overwritten in place. It returns stderr if stderr is
// a terminal, and io.Discard otherwise.
func (p *program) progressWriter() io.Writer {
	if f, ok := p.stderr.(*os.File); ok && logging.IsTerminal(f) {
		return f
	}
	return io.Discard
}

// newPercentProgress returns a function that shows the progress of one stream in percent.
func (p *program) newPercentProgress(what string) file.Progress {
	w, last := p.progressWriter(), int64(-1)
	return func(done, total int64) {
		if total <= 0 {
			return
		}
		if percent := done * 100 / total; percent != last {
			last = percent
			fmt.Fprintf(w, "\r%s %3d%%", what, percent)
			if percent == 100 {
				fmt.Fprint(w, "\r\033[K")
			}
		}
	}
}

// errDamaged is the error for a stream that failed the check. The individual problems have already been printed.
var errDamaged = errors.New("damaged: run midge store repair")

// replicaAdvice is the remedy for damage in a store for which isReplicated is true.
const replicaAdvice = "start the server, which repairs it from the other servers"

// metadataAdvice is the remedy for a damaged configuration file of a stream or consumer.
const metadataAdvice = `repair cannot rebuild a configuration; see "A damaged configuration" in docs/how-to/repair-disk.md`

// isReplicated reports whether the store in dir is part of Raft replication: a stream replica, the journal or the meta
// group's store. Such a store must not be repaired offline. It would then look intact despite its lost data, and the
// server could serve it as the leader.
func isReplicated(dir string) (bool, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false, err
	}
	stream := streamDirOf(dir)
	if stream == dir {
		return filepath.Base(filepath.Dir(dir)) == "cluster", nil
	}
	group, err := layout.ReadGroup(vfs.OS{}, stream)
	if err != nil {
		return false, fmt.Errorf("cannot tell whether it is a replica: %w", err)
	}
	return group != "", nil
}

// checkStore checks one stream.
func (p *program) checkStore(dir string, o file.Options) error {
	if root, ref, ok := locateNATSServerStream(dir); ok {
		return p.checkNATSServerStream(root, ref, o)
	}
	fmt.Fprintf(p.stdout, "%s\n", streamDirOf(dir))
	return p.reportDamage(dir, o)
}

// reportDamage reads all files of a midge stream and prints what it finds. If there is damage, it returns an error
// that names the remedy.
func (p *program) reportDamage(dir string, o file.Options) error {
	metadataErr := p.reportMetadataProblems(dir)
	if err := checkMsgsDir(dir); err != nil {
		return err
	}
	r, err := file.Check(o, p.newPercentProgress("checking"))
	if err != nil {
		return err
	}
	fmt.Fprintf(p.stdout, "  %d messages, %s, %d bytes, including removed messages that are still on disk\n",
		r.Messages, wording.Count(r.Segments, "segment"), r.Bytes)
	p.printTornTail(r.Torn)
	for _, n := range r.Notes {
		fmt.Fprintf(p.stdout, "  %s\n", n)
	}
	for _, d := range r.Problems {
		fmt.Fprintf(p.stdout, "  %v\n", d)
	}
	if r.Healthy() {
		return metadataErr
	}
	if replicated, _ := isReplicated(dir); replicated { // an unreadable configuration is reported above
		return errors.New("damaged: " + replicaAdvice)
	}
	return errDamaged
}

// printTornTail describes the incomplete data at the end of a stream's log, if there is any. [J-67]
func (p *program) printTornTail(t *file.Torn) {
	if t == nil {
		return
	}
	if t.Cut {
		fmt.Fprintf(p.stdout, "  %s: is cut short after offset %d, by a crash or by damage; later messages may be lost\n", t.File, t.Offset)
	} else {
		fmt.Fprintf(p.stdout, "  %s: %d bytes at %d are an unfinished write, normal after a crash\n", t.File, t.Bytes, t.Offset)
	}
}

// reportMetadataProblems prints the problems of the configuration files of a stream and its consumers, and returns an
// error if there are any.
func (p *program) reportMetadataProblems(dir string) error {
	problems := checkMetadataFiles(dir)
	for _, problem := range problems {
		fmt.Fprintf(p.stdout, "  %s\n", problem)
	}
	if len(problems) > 0 {
		return errors.New("damaged: " + metadataAdvice)
	}
	return nil
}

// streamDirOf takes the directory that holds a stream's messages, and returns the directory of the stream itself.
func streamDirOf(dir string) string {
	if filepath.Base(dir) == "msgs" {
		return filepath.Dir(dir)
	}
	return dir
}

// checkMetadataFiles checks the configuration files of a stream and its consumers, and returns a description of each
// problem.
func checkMetadataFiles(dir string) []string {
	var bad []string
	stream := streamDirOf(dir)
	if stream == dir {
		return nil
	}
	look := func(parent, name string) {
		m, err := metafile.Read(vfs.OS{}, parent, name)
		switch {
		case err != nil:
			bad = append(bad, fmt.Sprintf("%s: %v", filepath.Join(parent, name), err))
		case m.Damaged:
			bad = append(bad, fmt.Sprintf("%s: one of two copies is damaged; the other one is used", filepath.Join(parent, name)))
		}
	}
	look(stream, "stream")
	consumers := filepath.Join(stream, "consumers")
	names, err := metafile.List(vfs.OS{}, consumers)
	if err != nil {
		return append(bad, err.Error())
	}
	for _, n := range names {
		look(consumers, n)
	}
	return bad
}

// repairStore repairs one stream.
func (p *program) repairStore(dir string, o file.Options) error {
	if _, _, ok := locateNATSServerStream(dir); ok {
		fmt.Fprintf(p.stdout, "%s\n  belongs to a nats-server and is not changed: midge store import copies what can be read\n", streamDirOf(dir))
		return nil
	}
	fmt.Fprintf(p.stdout, "%s\n", streamDirOf(dir))
	if replicated, err := isReplicated(dir); err != nil {
		return fmt.Errorf("%w\n  %s", err, metadataAdvice)
	} else if replicated {
		fmt.Fprintln(p.stdout, "  is replicated, and is only checked")
		return p.reportDamage(dir, o)
	}
	if err := checkMsgsDir(dir); err != nil {
		return err
	}
	r, err := file.Repair(o, p.newPercentProgress("repairing"))
	if err != nil {
		return err
	}
	for _, d := range r.Recovery.Damage {
		fmt.Fprintf(p.stdout, "  %v\n", d)
	}
	p.printTornTail(r.Recovery.Torn)
	if r.Lost.Count > 0 {
		fmt.Fprintf(p.stdout, "  %d messages are lost: %v\n", r.Lost.Count, r.Lost.Seqs)
	}
	if n := r.Recovery.Skipped; n > 0 {
		fmt.Fprintf(p.stdout, "  the next %d sequences are skipped, because acknowledged messages may have had them\n", n)
	}
	for _, k := range r.Kept {
		fmt.Fprintf(p.stdout, "  kept %s\n", k)
	}
	return p.reportMetadataProblems(dir)
}
