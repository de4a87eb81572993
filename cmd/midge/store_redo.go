package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// redoLogs handles the redo logs that a crash has left, for one run of check or repair.
type redoLogs struct {
	p      *program
	repair bool                // replay the logs instead of only checking them
	byDir  map[string]*redoLog // by store_dir
}

// redoLog is the redo log of a locked store_dir.
type redoLog struct {
	log    *redo.Log // nil in a check
	report redo.Report
	unlock func() error
}

// checkStores checks the streams under dir, and their redo log.
func (p *program) checkStores(dir string, f *storeFlags) error {
	logs := redoLogs{p: p, byDir: map[string]*redoLog{}}
	return logs.eachStream(dir, f, p.checkStore)
}

// repairStores repairs the streams under dir. It first replays the redo log, or else the repair would record the
// messages in that log as lost.
func (p *program) repairStores(dir string, f *storeFlags) error {
	logs := redoLogs{p: p, repair: true, byDir: map[string]*redoLog{}}
	return logs.eachStream(dir, f, p.repairStore)
}

// eachStream is like program.eachStream, but handles a stream's redo log before the stream.
func (ls *redoLogs) eachStream(dir string, f *storeFlags, fn func(string, file.Options) error) error {
	err := ls.p.eachStream(dir, f, func(dir string, o file.Options) error {
		storeDir, rel, found := ls.find(dir)
		if !found {
			// The log's records name their stores by paths that begin with "jetstream".
			if volume := filepath.Join(resolveLinks(dir), "../../.."); hasStateFile(volume, redo.FileName) {
				return fmt.Errorf("the redo log in %s can be replayed only if that directory is called %q: mount or link it under that name",
					volume, layout.AccountsDirName)
			}
			return fn(dir, o)
		}
		l, err := ls.open(storeDir)
		if err != nil {
			return err
		}
		o.Redo, o.Dir = l.log, filepath.Join(storeDir, rel)
		err = fn(dir, o)
		if n := l.report.Unapplied[filepath.ToSlash(rel)]; n > 0 && err == nil {
			return fmt.Errorf("%s of the redo log cannot be replayed: a segment is missing or damaged", wording.Count(n, "record"))
		}
		return err
	})
	for storeDir, l := range ls.byDir {
		if l.report.Damaged || len(l.report.Unapplied) > 0 {
			err = cmp.Or(err, fmt.Errorf("the redo log of %s cannot be replayed in full: acknowledged messages may be lost", storeDir))
		}
		if l.log != nil {
			err = cmp.Or(err, l.log.Close())
		}
		err = cmp.Or(err, l.unlock())
	}
	return err
}

// find splits msgsDir into a store_dir and the path below it, and reports whether that store_dir has or had a redo log.
// A symbolic link may lead into a store_dir or out of it, so find tries the path both as given and with its links
// resolved.
func (ls *redoLogs) find(msgsDir string) (storeDir, rel string, found bool) {
	given, err := filepath.Abs(msgsDir)
	if err != nil {
		return "", "", false
	}
	for _, dir := range []string{given, resolveLinks(given)} {
		storeDir = filepath.Join(dir, "../../../..") // jetstream/ACCOUNT/STREAM/msgs
		rel, _ = filepath.Rel(storeDir, dir)         // cannot fail for a parent
		storeDir = resolveLinks(storeDir)
		if hasRedoLog(layout.FindStateDir(vfs.OS{}, storeDir)) || hasRedoLog(storeDir) || ls.byDir[storeDir] != nil {
			return storeDir, rel, true
		}
	}
	return "", "", false
}

func hasRedoLog(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, redo.FileName))
	return err == nil
}

// open locks a store_dir and checks or replays its log, unless it has done so before.
func (ls *redoLogs) open(storeDir string) (l *redoLog, err error) {
	if l := ls.byDir[storeDir]; l != nil {
		return l, nil
	}
	l = new(redoLog)
	l.unlock, err = layout.Lock(vfs.OS{}, storeDir)
	if err != nil {
		return nil, err
	}
	streams := layout.MsgsDirs{FS: vfs.OS{}, StoreDir: storeDir}
	if ls.repair {
		l.log = redo.New(vfs.OS{}, storeDir, layout.FindStateDir(vfs.OS{}, storeDir), func(err error) { fmt.Fprintln(ls.p.stderr, err) })
		l.report, err = l.log.Recover(streams)
	} else {
		l.report, err = redo.Check(vfs.OS{}, storeDir, layout.FindStateDir(vfs.OS{}, storeDir), streams)
	}
	if err != nil {
		return nil, errors.Join(err, l.unlock())
	}
	ls.byDir[storeDir] = l
	ls.print(l.report)
	return l, nil
}

func (ls *redoLogs) print(r redo.Report) {
	out := ls.p.stdout
	fmt.Fprintf(out, "%s\n  %s of %s\n", filepath.Clean(r.File), wording.Count(r.Records, "record"), wording.Count(r.Streams, "stream"))
	if r.Damaged {
		fmt.Fprintf(out, "  %d bytes are damaged\n", r.UnreadableBytes)
	} else if r.UnreadableBytes > 0 {
		fmt.Fprintf(out, "  %d bytes of the last write are unreadable, normal after a crash\n", r.UnreadableBytes)
	}
	if !ls.repair {
		fmt.Fprintln(out, "  the latest messages may seem missing or damaged until the server or a repair replays this log")
	}
}
