package catalog

import (
	"errors"
	"path"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A stream comes to life in two steps. Change.open opens its store. Then Change.serve or Change.joinGroup starts it,
// and enters it in the catalog. Change.close undoes either.

// spec describes the stream that Change.open opens.
type spec struct {
	config  *api.StreamConfig
	created time.Time
	dir     string // "" for a memory stream on a standalone server
	origin  origin

	isReplica bool
	group     string // the Raft group that its metadata names
	identity  uint64 // for a replica's store that has none on disk yet; 0 picks a random one
}

// origin says where the contents of a stream's directory come from.
type origin uint8

const (
	fromDisk    origin = iota // the directory exists
	fromNothing               // the stream is new, and its configuration is saved first
	fromCopy                  // the caller fills the stream, which is marked as incomplete so that it is removed after a crash
)

// storedSpec returns the spec of the stream in the entry's directory. Its metadata must have been read.
func (ch *Change) storedSpec() spec {
	return spec{config: ch.stored.Config, created: ch.stored.Created, dir: ch.dir}
}

var errStopped = errors.New("JetStream has stopped for the account")

// open opens a stream's store. After an error nothing is open, and the directory of a new stream is removed.
func (ch *Change) open(sp spec) (*stream.Stream, error) {
	if ch.c.isStopped.Load() {
		return nil, errStopped
	}
	memory, err := ch.chooseMemory(sp)
	if err != nil {
		return nil, err
	}
	env := ch.c.env
	if memory != nil {
		env = memory.Env
	}
	s := stream.New(env, sp.config, sp.created, sp.dir)
	s.Memory = memory
	s.Replicated = sp.isReplica
	s.Group = sp.group
	s.StoreIdentity = sp.identity
	s.Succeed(ch.suspension)
	switch {
	case sp.origin == fromNothing:
		err = s.SaveConfig(sp.config)
	case sp.origin == fromCopy && sp.dir != "":
		err = layout.MarkRestoring(ch.c.env.FS, sp.dir)
	case sp.origin == fromDisk:
		err = ch.prepareStoredDir(sp.config)
	}
	if err == nil {
		err = s.Open(sp.config)
	}
	if err == nil {
		return s, nil
	}
	if sp.origin != fromDisk {
		err = errors.Join(err, ch.c.discardDir(sp.dir))
	}
	return nil, err
}

// chooseMemory returns the stream.Memory for a stream, or nil if it needs none. One that is reopened gets its own back.
func (ch *Change) chooseMemory(sp spec) (*stream.Memory, error) {
	switch {
	case sp.config.Storage != api.MemoryStorage || sp.dir == "":
		return nil, nil
	case sp.origin == fromDisk && ch.memory != nil:
		return ch.memory, nil
	}
	return stream.OpenMemory(ch.c.env, sp.dir)
}

// prepareStoredDir is called before the stream in the entry's directory is opened, which would hide the loss of its
// messages. A crash during a create also leaves no directory of messages, so the stream is not taken offline.
func (ch *Change) prepareStoredDir(cfg *api.StreamConfig) error {
	if err := ch.srv.opt.CheckCopy(ch.c.account, ch.name); err != nil {
		return err
	}
	fs := ch.c.env.FS
	if layout.IsUnservedRestore(fs, ch.dir) {
		if err := metafile.Remove(fs, ch.dir, layout.RestoringFile); err != nil {
			return err
		}
	}
	isEmptied := layout.IsMsgsDirEmptied(fs, ch.dir)
	switch {
	case cfg.Storage == api.MemoryStorage, !isEmptied && !layout.LacksMsgsDir(fs, ch.dir):
		return nil
	case ch.cl != nil && ch.stored.Group != "":
		return ch.requireSnapshotIfMember(ch.stored.Group)
	case isEmptied:
		ch.logf(ch.srv.log.Warnf, " has lost the files in its directory %s, and starts empty: its messages are lost", layout.MsgsDir)
	default:
		ch.logf(ch.srv.log.Warnf, " has no directory %s, and starts empty: its messages are lost, unless a crash interrupted its creation", layout.MsgsDir)
	}
	return nil
}

// start starts the goroutine of an open stream.
func (ch *Change) start(s *stream.Stream) {
	ch.update(func() { ch.haltedAt = time.Time{} })
	ch.running = s
	ch.memory = s.Memory
	if err := s.LeaveDisk(); err != nil {
		ch.logf(ch.srv.log.Errorf, ": any messages that an earlier version has put on the disk stay until the next start: %v", err)
	}
	s.Start()
}

// enter enters a started stream in the catalog, where requests find it.
func (ch *Change) enter(s *stream.Stream) {
	ch.setState(open, s.Dir, s, nil)
	ch.update(func() { ch.abandonedID = "" })
	ch.stored, ch.wasOpen = nil, true
	ch.srv.allAssigned.Store(false)
	ch.srv.opt.OnOpened(s)
}

// serve starts an unreplicated stream. If it cannot subscribe to its subjects, it is closed. It stays open after any
// other error.
func (ch *Change) serve(s *stream.Stream, from origin) (err error) {
	ch.start(s)
	if from == fromDisk {
		err = ch.serveUnlessWithheld(s)
	} else {
		err = s.Serve()
	}
	if err != nil {
		return errors.Join(err, ch.close(s, keepFiles))
	}
	ch.enter(s)
	if from != fromNothing {
		err = s.Call(s.ResumeAfterRecovery)
	}
	if !ch.defersSources {
		s.StartSources()
	}
	return err
}

// openUnreplicated opens and serves the stream in the entry's directory, without a Raft group.
func (ch *Change) openUnreplicated() error {
	sp := ch.storedSpec()
	// The field Migrated makes a replica wait for the other migrated replicas, and a standalone server has none to wait
	// for.
	if ch.cl == nil && ch.stored.Migrated != nil {
		if err := ch.saveMetadata(sp.config, sp.created); err != nil {
			return err
		}
	}
	s, err := ch.open(sp)
	if err != nil {
		return err
	}
	s.SkipLostSeqs()
	err = s.RecoverConsumers()
	if err == nil {
		err = ch.assignRecoveredStream(s)
	}
	if err != nil {
		return errors.Join(err, ch.close(s, keepFiles))
	}
	err = ch.serve(s, fromDisk)
	if ch.stream != s {
		return err
	}
	// At startup, thousands of streams may be opened before any of them is used, so do not keep their files open.
	if f := s.FileStore(); f != nil {
		f.CloseIdleFiles()
	}
	if ch.hasHalted && err == nil {
		ch.hasHalted = false
		ch.logf(ch.srv.log.Noticef, " is served again after an internal error")
	}
	return err
}

// inspect opens the store of the stream in the entry's directory for f, which must not change it. Closing the store
// writes nothing either: an empty replica would otherwise keep a random identity in place of the one in its assignment.
func (ch *Change) inspect(isReplica bool, f func(s *stream.Stream)) error {
	sp := ch.storedSpec()
	sp.isReplica = isReplica
	s, err := ch.open(sp)
	if err != nil {
		return err
	}
	f(s)
	if messages := s.FileStore(); messages != nil {
		messages.DisableWrites(errors.ErrUnsupported)
	}
	return ch.close(s, keepFiles)
}

// saveMetadata replaces the metadata of the closed stream in the entry's directory with one that names no Raft group
// and no migration.
func (ch *Change) saveMetadata(cfg *api.StreamConfig, created time.Time) error {
	ch.stored = nil
	return layout.WriteStream(ch.c.env.FS, ch.dir, layout.StreamMeta{Name: cfg.Name, Created: created, Config: cfg}, "")
}

var errMemoryOnly = errors.New("the server has no directory that it can write to: use memory storage, or set store_dir")

// chooseDir returns an unused directory for a new stream, and keeps other changes from choosing it. It also avoids
// collisions on case-insensitive file systems.
func (ch *Change) chooseDir() (string, error) {
	if ch.srv.opt.MemoryOnly {
		return "", errMemoryOnly
	}
	parent := ch.c.Dir()
	return layout.FindFreeDir(ch.c.env.FS, parent, ch.name, func(name string) (inUse bool) {
		if ch.srv.clearing.containsFold(path.Join(parent, name)) { // it may look empty, and is about to be removed
			return true
		}
		isName := func(dir string) bool { return strings.EqualFold(name, path.Base(dir)) }
		ch.update(func() {
			for _, e := range ch.c.entries {
				isOthers := e != ch.entry && isName(e.dir)
				inUse = isOthers || (e.restoring != nil && isName(e.restoring.Dir))
				if inUse {
					return
				}
			}
			ch.dir = path.Join(parent, name)
		})
		return inUse
	})
}
