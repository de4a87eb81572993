package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/process"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func (p *program) storeImportCommand(f *storeFlags) *cobra.Command {
	var importOpts jetstream.ImportOptions
	var configs []string
	c := &cobra.Command{
		Use:   "import DIR",
		Short: "Import the streams of a nats-server; the originals stay",
		Long: `Import the streams that a nats-server (2.9 to 2.15) has stored in its store_dir. A midge
server that is started with that store_dir imports them by itself, and then serves them.

The originals are only read. midge copies the streams, compares the copies with the originals
message by message, and only then uses them. If the command is interrupted, run it again to
continue. Exit status 1 if a stream could not be imported; the output says why.

Stop the nats-server first, except for --dry-run. One that still runs on this machine is
detected by its open files, by its command line on Linux, and by the port in --config.

--config names the configuration of the server, which has the key of encrypted streams. It
can also name the configuration of a stream as JSON, if the stored one is damaged: the output
of "nats stream info --json", or the backup.json of a backup. It may be repeated.`,
		Example: `  midge store import /var/lib/nats --dry-run
  midge store import /var/lib/nats --config nats-server.conf --config ORDERS.json`,
		Args: requireOneArgument,
		RunE: func(_ *cobra.Command, args []string) error { return p.importStore(args[0], f, configs, importOpts) },
	}
	c.Flags().StringSliceVar(&importOpts.Again, "again", nil, "import this stream again, after it was deleted from midge")
	c.Flags().StringSliceVar(&importOpts.Alone, "alone", nil, "use this server's replica of the stream, since the other servers of its cluster are lost")
	c.Flags().BoolVar(&importOpts.DryRun, "dry-run", false, "read everything and write nothing")
	c.Flags().StringArrayVar(&configs, "config", nil, "a server's configuration, or a stream's as JSON")
	return c
}

func (p *program) importStore(dir string, f *storeFlags, configs []string, importOpts jetstream.ImportOptions) error {
	importOpts.Configs, importOpts.Progress = map[string][]byte{}, p.newImportProgress()
	flags := *f
	for _, name := range configs {
		server, err := readStreamOrServerConfig(name, &flags, importOpts.Configs)
		if err == nil && server != nil && !importOpts.DryRun {
			err = checkPortFree(name, server)
		}
		if err != nil {
			return err
		}
	}
	if _, err := os.Stat(dir); err != nil {
		return remedy.With(err, "name the store_dir of the nats-server")
	}
	if _, err := layout.CheckDisks(filepath.ToSlash(dir)); err != nil {
		return err
	}
	o, err := p.storeOptions(dir, &flags)
	if err != nil {
		return err
	}
	importOpts.Dir, importOpts.Free = filepath.ToSlash(dir), freeBytes
	importOpts.Cipher = o.Cipher
	importOpts.Key = o.Key
	importOpts.PreviousKey = o.PreviousKey
	list, err := jetstream.Import(importOpts)
	fmt.Fprint(p.progressWriter(), "\r\033[K")
	if err == nil && len(list) == 0 {
		return remedy.With(fmt.Errorf("no streams of a nats-server in %s", dir), "name its store_dir: the directory that contains jetstream/")
	}
	for _, name := range unmatchedConfigs(list, importOpts.Configs) {
		err = errors.Join(err, fmt.Errorf("--config has a configuration for stream %q, which does not exist", name))
	}
	failed := p.printImportResults(list, importOpts.DryRun)
	p.warnIfNATSServerRunning(list, dir, importOpts.DryRun)
	if err == nil && failed > 0 {
		return silentExitError(1)
	}
	return err
}

// wsaAddrInUse is WSAEADDRINUSE, the Windows equivalent of EADDRINUSE.
const wsaAddrInUse syscall.Errno = 10048

// checkPortFree returns an error if the client port configured in o is in use. The process that uses it is most likely
// the nats-server whose streams are being imported.
func checkPortFree(config string, o *conf.Options) error {
	o.SetDefaults()
	if o.Port <= 0 {
		return nil
	}
	l, err := net.Listen("tcp", net.JoinHostPort(o.Host, strconv.Itoa(o.Port)))
	if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, wsaAddrInUse) {
		return remedy.With(fmt.Errorf("a server has port %d, the one for clients in %s", o.Port, config),
			"stop the nats-server first; if it is another server, use --key instead of --config")
	}
	if err != nil {
		return nil //nolint:nilerr // an address of another machine, or a privileged port
	}
	return l.Close()
}

// warnIfNATSServerRunning warns about running nats-server processes that use, or might use, the store directory dir.
func (p *program) warnIfNATSServerRunning(list []jetstream.ImportResult, dir string, dry bool) {
	users, unknown := process.FindServersUsingStore("/proc", dir)
	for _, name := range users {
		if dry {
			fmt.Fprintf(p.stdout, "%s uses these streams: stop it before the import\n", name)
		}
	}
	if len(unknown) > 0 {
		fmt.Fprintf(p.stdout, "midge has no permission to see which streams these use: %s\n", strings.Join(unknown, ", "))
	}
	if !dry && slices.ContainsFunc(list, func(r jetstream.ImportResult) bool { return r.Done && !r.Before }) {
		fmt.Fprintln(p.stdout, "Make sure that the nats-server is stopped: midge cannot detect it in another container or on another machine.")
	}
}

// freeBytes returns the free space on the disk that contains dir, or math.MaxInt64 if it is unknown.
func freeBytes(dir string) int64 {
	if _, err := os.Stat(dir); err != nil { // the import is about to create it
		dir = filepath.Dir(dir)
	}
	if n, ok := vfs.Free(dir); ok {
		return n
	}
	return math.MaxInt64
}

// newImportProgress returns a function that shows the progress of the import.
func (p *program) newImportProgress() func(string) {
	w := p.progressWriter()
	return func(text string) { fmt.Fprintf(w, "\r\033[K%s", text) }
}

// printImportResults prints the result for each stream, and returns how many could not be imported.
func (p *program) printImportResults(list []jetstream.ImportResult, dry bool) (failed int) {
	w := tabwriter.NewWriter(p.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ACCOUNT\tSTREAM\tMESSAGES\tBYTES\tCONSUMERS\t")
	for _, r := range list {
		outcome := "migrated"
		switch {
		case r.Err != nil:
			outcome = "stays: " + strings.ReplaceAll(r.Err.Error(), "\n", "; ")
			failed++
		case r.Before:
			outcome = "was migrated before"
		case dry:
			outcome = "can be migrated"
		}
		if r.Err != nil || r.Before {
			fmt.Fprintf(w, "%s\t%s\t\t\t\t%s\n", r.Account, r.Stream, outcome)
		} else {
			fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\n", r.Account, r.Stream, r.Messages, r.Bytes, r.Consumers, outcome)
		}
	}
	_ = w.Flush() // write errors on stdout are ignored, as elsewhere in this command
	for _, r := range list {
		for _, n := range r.Notes {
			fmt.Fprintf(p.stdout, "%s > %s: %s\n", r.Account, r.Stream, n)
		}
	}
	return failed
}

// unmatchedConfigs returns the names of the streams that have a configuration in configs but no import result.
func unmatchedConfigs(list []jetstream.ImportResult, configs map[string][]byte) (names []string) {
	for name := range configs {
		found := false
		for _, r := range list {
			found = found || r.Stream == name
		}
		if !found {
			names = append(names, name)
		}
	}
	return names
}

// readStreamOrServerConfig reads a file given with --config, which holds either stream configurations as JSON or a
// server configuration. For stream configurations, it adds them to the streams map and returns nil. For a server
// configuration, it copies the encryption settings to f and returns the server options.
func readStreamOrServerConfig(name string, f *storeFlags, streams map[string][]byte) (*conf.Options, error) {
	text, err := textfile.Read(name, maxConfigBytes)
	if err != nil {
		return nil, err
	}
	if addStreamConfigs([]byte(text), streams) {
		return nil, nil
	}
	o, _, err := conf.Load(name)
	if err != nil {
		return nil, remedy.With(err, "it is neither a server's configuration nor a stream's as JSON")
	}
	if o.JetStreamKey != "" {
		f.key = o.JetStreamKey
		f.previousKey = o.JetStreamOldKey
		f.cipher = "chacha"
		if o.JetStreamCipher == "aes" {
			f.cipher = "aes"
		}
	}
	return o, nil
}

// addStreamConfigs parses text as JSON and adds the stream configurations in it to the streams map, keyed by stream
// name. It accepts a configuration, an object with a configuration in its "config" field, or an array of either, and
// returns false for anything else.
func addStreamConfigs(text []byte, streams map[string][]byte) bool {
	var list []json.RawMessage
	if json.Unmarshal(text, &list) == nil {
		for _, one := range list {
			if !addStreamConfigs(one, streams) {
				return false
			}
		}
		return len(list) > 0
	}
	var one struct {
		Name   string          `json:"name"`
		Config json.RawMessage `json:"config"`
	}
	switch {
	case json.Unmarshal(text, &one) != nil:
		return false
	case len(one.Config) > 0:
		return addStreamConfigs(one.Config, streams)
	case one.Name == "":
		return false
	}
	streams[one.Name] = text
	return true
}

// locateNATSServerStream reports whether the path in the msgs argument is the message directory of a stream stored by
// nats-server. It also returns the root directory, which contains the account directories, and the stream's account and
// name.
func locateNATSServerStream(msgs string) (root string, ref natsstore.Ref, ok bool) {
	if full, err := filepath.Abs(msgs); err == nil {
		msgs = full
	}
	stream := filepath.Dir(msgs)
	streams := filepath.Dir(stream)
	account := filepath.Dir(streams)
	_, err := os.Stat(filepath.Join(stream, "meta.inf"))
	ref = natsstore.Ref{Account: filepath.Base(account), Name: filepath.Base(stream)}
	return filepath.Dir(account), ref, err == nil && filepath.Base(streams) == "streams"
}

func isNATSServerMsgsDir(msgs string) bool {
	_, _, ok := locateNATSServerStream(msgs)
	return ok
}

// checkNATSServerStream reads a stream stored by nats-server and reports any damage.
func (p *program) checkNATSServerStream(root string, ref natsstore.Ref, o file.Options) error {
	fmt.Fprintf(p.stdout, "%s\n", filepath.Join(root, ref.Account, "streams", ref.Name))
	s, err := natsstore.OpenStream(os.DirFS(root), ref, natsstore.Keys{string(o.Key), string(o.PreviousKey)})
	if err != nil {
		return err
	}
	progress := p.newPercentProgress("checking")
	t, err := s.Count(func(done, total int) error { progress(int64(done), int64(total)); return nil })
	if err != nil {
		return err
	}
	fate := "midge store import migrates them"
	if jetstream.IsMigrated(vfs.OS{}, filepath.ToSlash(filepath.Dir(root)), ref) {
		fate = "midge has migrated them"
	}
	fmt.Fprintf(p.stdout, "  %d messages, %s, %d bytes, of a nats-server: %s\n", t.Messages, wording.Count(s.Blocks(), "block"), s.Bytes, fate)
	problems := s.Notes
	if s.ConfigErr != nil {
		problems = append(problems, s.ConfigErr.Error())
	}
	for _, c := range s.Consumers {
		if c.Err != nil {
			problems = append(problems, fmt.Sprintf("consumer %q: %v", c.Name, c.Err))
		}
	}
	for _, n := range problems {
		fmt.Fprintf(p.stdout, "  %s\n", n)
	}
	if len(problems) > 0 {
		return errors.New("damaged: midge store import migrates what can be read")
	}
	return nil
}
