package catalog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// fate is what happens to a stream when it is closed.
type fate uint8

const (
	keepFiles    fate = iota // it can be opened again
	shutDown                 // like keepFiles, but its mirror or sources keep their consumers at the origin
	quarantine               // its directory is renamed, and a standalone server can open it
	discardFiles             // its files are removed; its Raft log stays, because the group may still count this server as a member
	discardAll               // its files and its Raft log are removed
)

// close closes a stream that Change.open has opened, whether or not it was started.
func (ch *Change) close(s *stream.Stream, f fate) error {
	if s.Dir != "" && (f == discardFiles || f == discardAll) {
		ch.srv.numDiscards.Add(1)
		defer ch.srv.numDiscards.Add(-1)
		if messages := s.FileStore(); messages != nil {
			messages.SkipCheckpointOnClose()
		}
	}
	wasStarted := ch.stop(s, f)
	err := s.Messages.Close()
	if s.Dir == "" || f == keepFiles || f == shutDown {
		return err
	}
	if err != nil { // the store of a failed stream does not close cleanly, and that must not keep its files in place
		ch.logf(ch.srv.log.Warnf, ": close: %v", err)
	}
	if f == quarantine {
		return ch.quarantineStored(s.Config(), s.Created)
	}
	if wasStarted {
		return ch.discardStored()
	}
	return ch.c.discardDir(s.Dir)
}

// stop does all that close does before it closes the store. It reports whether the stream had been started.
func (ch *Change) stop(s *stream.Stream, f fate) (wasStarted bool) {
	if rep := ch.c.Replica(s); rep != nil {
		if err := rep.LeaveGroup(f == discardAll); err != nil {
			ch.logf(ch.srv.log.Debugf, ": %v", err)
		}
		ch.cl.Replicas.Remove(rep)
	}
	wasStarted = s == ch.stream || s == ch.running
	if wasStarted {
		if f != shutDown {
			s.StopSources()
		}
		s.StopServing()
		if f != discardAll {
			s.EndPullsForShutdown()
		}
		select {
		case <-s.Stopping():
		default:
			s.Stop()
		}
	}
	if f != shutDown {
		for _, c := range s.SortedConsumers() {
			c.Close() // or other servers would keep routing its pull requests to this server
		}
	}
	s.ReleaseStorageUsage()
	s.ReleaseSeqs()
	if !wasStarted {
		return false
	}
	ch.running, ch.stored = nil, nil
	if s.Dir == "" {
		ch.setAbsent()
	} else {
		ch.setState(closed, s.Dir, nil, nil)
	}
	return true
}

// Delete deletes the open stream with its consumers and files. In a cluster, its assignment must have been deleted.
func (ch *Change) Delete() error {
	s := ch.stream
	// Without an assignment, it is the directory that records the deletion. Until it does, the stream keeps running
	// with all it has.
	if ch.cl == nil && s.Dir != "" {
		// After a crash, nothing else would tell of the consumers at the origins. They stay for as long as the stream
		// uses them.
		_ = s.ScheduleRemovedSourceCleanup(new(api.StreamConfig)) // a stream that has failed must still be deleted
		if err := layout.MarkDeleted(ch.c.env.FS, s.Dir); err != nil && !errors.Is(err, metafile.ErrUnsynced) {
			err = fmt.Errorf("the stream stays, because its files cannot be removed: %w", err)
			ch.logf(ch.srv.log.Errorf, ": delete: %v", err)
			return err
		}
	}
	if rep := ch.c.Replica(s); rep == nil || rep.Leadership().Leads {
		s.StopSources()
		s.StopServing()
		// The consumers are deleted to tell their clients. An error does not matter, because the files are removed
		// anyway.
		if rep == nil {
			_ = s.Call(s.DeleteConsumers)
		} else {
			_ = s.DeleteReplicatedConsumers()
		}
	}
	err := ch.close(s, discardAll)
	if err != nil && ch.state != absent && ch.cl != nil {
		err = fmt.Errorf("server %s cannot remove the stream's files yet, and keeps trying: %w", ch.srv.opt.Name, err)
	}
	if err != nil && !ch.isReconciler { // the reconciler logs its own failures
		ch.logf(ch.srv.log.Errorf, ": delete: %v", err)
	}
	return err
}

// discardStored removes the files of the stream in the entry's directory, which is not open.
func (ch *Change) discardStored() error {
	err := ch.c.discardDir(ch.dir)
	// A stream that may still be on disk keeps its name. Otherwise the next startup could find two streams of that
	// name.
	if err == nil || slices.Contains([]layout.DirKind{layout.HoldsLeftovers, layout.HoldsNothing}, layout.ClassifyDir(ch.c.env.FS, ch.dir)) {
		ch.setAbsent()
	}
	return err
}

// quarantineStored quarantines the closed stream in the entry's directory. It clears the group name in the stream's
// metadata, so that an operator can still open it with a standalone server.
func (ch *Change) quarantineStored(cfg *api.StreamConfig, created time.Time) error {
	return errors.Join(ch.saveMetadata(cfg, created), ch.quarantineDir())
}

// quarantineDir renames the entry's directory, so that the name can be used again.
func (ch *Change) quarantineDir() error {
	dir, err := layout.Quarantine(ch.c.env.FS, ch.dir)
	if err != nil {
		return err
	}
	ch.logf(ch.srv.log.Noticef, ": the previous files are quarantined in %s", dir)
	ch.setAbsent()
	return nil
}
