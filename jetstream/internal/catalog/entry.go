package catalog

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// state is what this server has under a stream's name.
type state uint8

const (
	absent      state = iota // no stream
	closed                   // a stream on disk, which the next step opens or refuses
	unconfirmed              // a stream on disk that was never served, and waits for the meta leader; see create.go
	offline                  // a stream on disk that is not served, for the reason in entry.why
	open                     // a running stream
)

// entry is all that this server knows about one stream name. Its Change reads the fields without a lock.
type entry struct {
	name string
	turn longlock.Mutex // held by the entry's Change

	// These fields are written by the entry's Change, with Catalog.mu held.
	state     state
	dir       string            // the stream's directory, or that of the stream which the Change is creating; may be ""
	stream    *stream.Stream    // nil unless the state is open
	why       error             // nil unless the state is offline
	restoring *stream.Stream    // the stream into which a backup is being restored, or nil
	reserved  *api.StreamConfig // see Change.Reserve
	// shadowed holds the other directories that have a stream of this name, and why each is not served.
	shadowed map[string]error
	// abandonedID is the ID of a stream whose create has failed here, and which may have been assigned nevertheless.
	abandonedID string

	// These fields are used only by the entry's Change.
	isWithheld bool                 // the open stream is not served yet; see startup.go
	wasOpen    bool                 // the stream has been open, so a failure to open it again is retried
	hasHalted  bool                 // the stream was closed because it had halted
	retryAt    time.Time            // when the offline stream is opened again, or zero
	refusals   []*core.Subscription // that refuse the publishers of the offline stream
	memory     *stream.Memory       // has the files of a memory stream, also while it is reopened; or nil
	orphan     *orphanReplica       // describes the offline replica, so that its store need not be opened for every request

	// These fields are guarded by Catalog.mu.
	numChanges int       // the entry's Change, and those that wait for their turn
	deferrals  int       // how often in a row the reconciler has found a Change running
	haltedAt   time.Time // when a panic halted the open stream, or zero
	// countedBytes is what the entry has added to Server.reservedBytes.
	countedBytes [len(reservedKinds)]int64
}

func (e *entry) isUnused() bool {
	isEmpty := e.state == absent && e.restoring == nil && len(e.shadowed) == 0
	return isEmpty && e.abandonedID == "" && e.numChanges == 0
}

// Change is the exclusive right to change what this server has under one stream name. It may wait for other servers,
// because in a cluster it delays only the changes of the same name. One goroutine uses it, and must call End.
type Change struct {
	*entry
	srv *Server
	c   *Catalog
	cl  *Cluster // nil on a standalone server
	key meta.Key

	running       *stream.Stream         // the stream whose goroutine this Change has started
	stored        *layout.StreamFileMeta // the metadata in entry.dir, or nil if it has not been read
	suspension    *stream.Suspension     // of the stream that this Change has closed in order to open it again, or nil
	isReconciler  bool                   // the reconciler retries on its own what this Change leaves undone
	defersSources bool                   // Catalog.ResumeSources will start the mirror or sources
}

// Begin begins a change of the named stream. It waits until the catalog is loaded, and until earlier changes have
// ended.
func (c *Catalog) Begin(name string) *Change {
	c.awaitLoaded()
	return c.begin(name, false)
}

// Do calls f with a change of the named stream.
func (c *Catalog) Do(name string, f func(ch *Change)) {
	c.awaitLoaded()
	c.do(name, f)
}

func (c *Catalog) do(name string, f func(ch *Change)) {
	ch := c.begin(name, false)
	defer ch.End()
	f(ch)
}

func (c *Catalog) awaitLoaded() {
	for c.isLoading.Load() {
		next := c.changed.Next()
		if c.isLoading.Load() {
			<-next
		}
	}
}

// maxDeferrals is how often the reconciler passes over a stream that requests keep changing, before it waits for its
// turn.
const maxDeferrals = 3

// begin is Begin without the wait for Load. The reconciler sets mayDefer, so that one stream does not delay the others.
// The result is then nil if another change is running, and that change queues the stream for the reconciler when it
// ends.
func (c *Catalog) begin(name string, mayDefer bool) *Change {
	c.markInUse()
	c.mu.Lock()
	e := c.entries[name]
	if e == nil {
		e = &entry{name: name}
		c.entries[name] = e
	}
	if mayDefer {
		if e.numChanges > 0 && e.deferrals < maxDeferrals {
			e.deferrals++
			c.mu.Unlock()
			return nil
		}
		e.deferrals = 0
	}
	e.numChanges++
	c.mu.Unlock()
	ch := &Change{entry: e, srv: c.srv, c: c, cl: c.srv.cluster.Load(), key: meta.Key{Account: c.account, Stream: name}}
	ch.turnMutex().Lock()
	return ch
}

func (ch *Change) turnMutex() *longlock.Mutex {
	if ch.cl == nil {
		return &ch.c.standaloneTurn
	}
	return &ch.turn
}

// End ends the change.
func (ch *Change) End() {
	if ch.stream == nil || !ch.stream.Succeeds(ch.suspension) {
		ch.suspension.Abandon()
	}
	needsSteps := ch.state == closed && !ch.isReconciler
	ch.update(func() {
		ch.reserved = nil
		if ch.state == absent {
			ch.dir = ""
		}
		ch.numChanges--
		if ch.isUnused() {
			delete(ch.c.entries, ch.name)
		}
		needsSteps = needsSteps || ch.deferrals > 0
	})
	ch.turnMutex().Unlock()
	ch.c.changed.Notify()
	if needsSteps {
		ch.srv.Reconciler.Add(ch.key)
	}
}

// update calls f with Catalog.mu held, and updates the indexes.
func (ch *Change) update(f func()) {
	ch.c.mu.Lock()
	defer ch.c.mu.Unlock()
	f()
	ch.c.reindexLocked(ch.entry)
}

// setState changes the entry's state, and forgets what belonged to the previous one.
func (ch *Change) setState(st state, dir string, s *stream.Stream, why error) {
	if st != offline && st != closed {
		ch.stopRefusingPublishes()
	}
	ch.isWithheld = ch.isWithheld && st == open
	ch.retryAt = time.Time{}
	ch.orphan = nil
	ch.update(func() {
		ch.state = st
		ch.dir = dir
		ch.stream = s
		ch.why = why
	})
}

func (ch *Change) setAbsent() {
	ch.setState(absent, "", nil, nil)
	ch.stored = nil
	ch.memory = nil
	ch.wasOpen = false
	ch.hasHalted = false
}

// Stream returns the open stream, or nil if there is none.
func (ch *Change) Stream() *stream.Stream { return ch.stream }

// IsAboutToOpen reports whether there is a stream on disk that may still be opened without an operator's help.
func (ch *Change) IsAboutToOpen() bool { return ch.state == closed || ch.state == unconfirmed }

// IsRestoring reports whether a backup is being restored under the name.
func (ch *Change) IsRestoring() bool { return ch.restoring != nil }

// Reserve makes the max_bytes of cfg count in Server.ReservedBytes until the change ends.
func (ch *Change) Reserve(cfg *api.StreamConfig) { ch.update(func() { ch.reserved = cfg }) }

func (ch *Change) assignment() *meta.Assignment { return ch.srv.assignment(ch.key) }

// logf logs a line that begins with the names of the account and the stream.
func (ch *Change) logf(log func(format string, v ...any), format string, v ...any) {
	log("JetStream stream '%s > %s'%s", ch.key.Account, ch.name, fmt.Sprintf(format, v...))
}

// AwaitReplica waits until the named stream is open as a replica, and returns the replica. It returns nil after the
// timeout, or when stop is closed.
func (c *Catalog) AwaitReplica(name string, timeout time.Duration, stop <-chan struct{}) (rep *replica.Replica) {
	c.changed.Await(timeout, stop, func() bool {
		if s := c.Stream(name); s != nil {
			rep = c.Replica(s)
		}
		return rep != nil
	})
	return rep
}

// AwaitRemoved waits until this server knows that the stream with the given ID was deleted, and has neither that nor an
// earlier stream of the name open or on disk. It reports whether that happened before the timeout, and before stop was
// closed. The reconciler's change follows every change of the assignment, so the end of a change is the only event to
// wait for.
func (c *Catalog) AwaitRemoved(name, id string, timeout time.Duration, stop <-chan struct{}) bool {
	return c.changed.Await(timeout, stop, func() bool {
		a := c.Assignment(name)
		showsDeleted := func(id string) bool { return a != nil && a.ShowsStreamDeleted(id) }
		isObsolete := func(localID string) bool { return localID == id || showsDeleted(localID) }
		if !showsDeleted(id) && (a.Mentions(id) || !c.srv.isMetaCurrent()) {
			return false
		}
		c.mu.RLock()
		var s *stream.Stream
		dir, isChanging := "", false
		if e := c.entries[name]; e != nil {
			s = e.stream
			dir = e.dir
			isChanging = e.numChanges > 0
		}
		c.mu.RUnlock()
		if s != nil || dir == "" {
			return s == nil || !isObsolete(s.ID)
		}
		stored, ok := layout.ReadStoredStream(c.env.FS, dir, c.account)
		return !isObsolete(stored.ID) && (ok || !isChanging)
	})
}
