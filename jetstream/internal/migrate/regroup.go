package migrate

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// RegroupOptions are what a server needs to put streams together with others. All are required.
type RegroupOptions struct {
	Server string // the name of this server
	FS     vfs.FS
	Dir    string // of its streams
	Log    core.Logger
	// State returns what is known of the list of streams, and Streams has it.
	State   func() *cluster.State
	Streams *meta.Assignments
	RPC     *rpc.Endpoint
	// Begin begins a stream from a copy on this server.
	Begin func(b *Beginning) error
	// Consumers returns the consumers of a stream as this server had them in its former cluster.
	Consumers func(account, stream string) ([]NATSConsumer, error)
	// Attend brings this server's copy of a stream in line with the list.
	Attend func(k meta.Key)
	// Ready reports whether HoldBack was asked about all streams on the disk.
	Ready func() bool
	// Has reports whether this server's copy of a stream has everything, up to a sequence at least.
	Has func(k meta.Key, last uint64) bool
}

// Regrouper is this server's part in putting streams together. Its methods may be called by any
// goroutine.
type Regrouper struct {
	opt  RegroupOptions
	list *NATSMeta // nil if the server has none

	mu         sync.Mutex // guards the fields below
	waiting    map[meta.Key]*MigratedReplica
	aside      []*MigratedReplica
	keptLogged map[string]bool // folders that logKept has logged
	// awaited has the streams with a waiting copy on any server, and the reason. Only the leader of the
	// list has it, once it has asked the servers; it is nil otherwise.
	awaited map[meta.Key]awaited

	// Owned by Run, on the server that leads the list.
	since  time.Time // when copies began to wait
	logged time.Time // when the reason was last logged
}

// awaited is a stream that is not there yet.
type awaited struct{ id, why string }

// NewRegrouper makes a server's part.
func NewRegrouper(opt RegroupOptions) *Regrouper {
	p := &Regrouper{opt: opt, waiting: make(map[meta.Key]*MigratedReplica), keptLogged: make(map[string]bool)}
	var err error
	if p.list, err = ReadNATSMeta(opt.FS, opt.Dir); err != nil {
		opt.Log.Errorf("JetStream: the meta group of the nats-server cluster cannot be read: %v", err)
		p.list = nil
	}
	return p
}

// HoldBack reports whether a stream on disk must not be served, because it is a copy that waits for
// others or was set aside, and if so keeps track of it.
func (p *Regrouper) HoldBack(account, dir string, m *layout.PlacedMeta) bool {
	if m.Migrated == nil {
		return false
	}
	c := &MigratedReplica{Account: account, Stream: m.Name, ID: layout.Identity(account, m.Name, m.Created), Migrated: *m.Migrated, Dir: dir}
	aside := layout.IsQuarantined(dir)
	if a := p.opt.Streams.Live(account, m.Name); !aside && a != nil && a.ID == c.ID && a.BootstrapServer == p.opt.Server {
		return false // it was chosen
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if aside {
		p.aside = append(p.aside, c)
	} else {
		p.waiting[c.key()] = c
	}
	return true
}

// RemoveWaiting notes that a copy does not wait any more.
func (p *Regrouper) RemoveWaiting(c *MigratedReplica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting[c.key()] == c {
		delete(p.waiting, c.key())
	}
}

// CountWaiting returns how many copies on this server wait for a choice, as far as it knows them.
func (p *Regrouper) CountWaiting() int {
	if p.list != nil && !p.opt.Ready() {
		return 1
	}
	return len(p.unassignedReplicas())
}

// waitingReplicas returns the copies that wait.
func (p *Regrouper) waitingReplicas() []*MigratedReplica {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.waiting))
}

// unassignedReplicas returns the waiting copies whose streams are not in the list.
func (p *Regrouper) unassignedReplicas() (list []MigratedReplica) {
	for _, c := range p.waitingReplicas() {
		if a := p.opt.Streams.Live(c.Account, c.Stream); a == nil {
			list = append(list, *c)
		}
	}
	return list
}

// WaitReason returns why a stream has not begun yet, "" if it is not known to be waiting. Only the
// leader of the list knows.
func (p *Regrouper) WaitReason(k meta.Key) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.awaited[k].why
}

// BlocksStream reports whether a new stream must not be listed now, because copies of another one with its
// name wait on some server.
func (p *Regrouper) BlocksStream(k meta.Key, id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.awaited == nil {
		return anyWaits(p.opt.State())
	}
	a, ok := p.awaited[k]
	return ok && a.id != id
}

// HasWaiting reports whether a copy of a stream waits here. If it was chosen, Run begins the stream
// from it, even if the first attempt failed after the stream was listed.
func (p *Regrouper) HasWaiting(k meta.Key) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting[k] != nil
}

// Quarantine moves a stream's waiting copy, if any, out of the way because another copy was chosen.
func (p *Regrouper) Quarantine(k meta.Key) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.waiting[k]
	if c == nil {
		return nil
	}
	dir, err := layout.Quarantine(p.opt.FS, c.Dir)
	if err != nil {
		return err
	}
	delete(p.waiting, k)
	moved := *c
	moved.Dir = dir
	p.aside = append(p.aside, &moved)
	return nil
}

// regroupInterval is how often Run checks for work.
const regroupInterval = time.Second

// Run reassembles streams until stop is closed.
func (p *Regrouper) Run(stop <-chan struct{}) {
	group.Every(regroupInterval, stop, func() {
		st := p.opt.State()
		if !st.Usable || st.Leader == "" {
			return
		}
		for _, c := range p.waitingReplicas() {
			p.reconcile(c)
		}
		p.removeReplaced()
		if st.Leads {
			p.planStreams(st)
			return
		}
		p.noteAwaited(nil)
		p.since = time.Time{}
	})
}

// reconcile acts on what the list says about a waiting copy.
func (p *Regrouper) reconcile(c *MigratedReplica) {
	a := p.opt.Streams.Get(c.Account, c.Stream)
	var err error
	switch {
	case a == nil || a.StreamConfig == nil && a.ID != c.ID:
		return // not chosen yet
	case a.StreamConfig == nil:
		p.RemoveWaiting(c)
		err = p.removeReplica(c)
	case a.ID != c.ID || a.Group == "":
		p.logKept(c, "another server has a stream of its name")
	case a.BootstrapServer == p.opt.Server && a.Migrated != nil && c.Compare(a.Migrated) == 0:
		err = p.opt.Begin(&Beginning{Copy: c, Servers: a.Members}) // a crash interrupted the first attempt
	case slices.Contains(a.Members, p.opt.Server):
		p.opt.Attend(c.key())
		p.mu.Lock()
		if p.waiting[c.key()] == c { // this server has got its new copy beside it
			delete(p.waiting, c.key())
			p.aside = append(p.aside, c)
		}
		p.mu.Unlock()
	}
	if err != nil {
		p.opt.Log.Warnf("JetStream stream '%s > %s': nats-server's replica: %v", c.Account, c.Stream, err)
	}
}

// logKept logs once what became of a copy that stays.
func (p *Regrouper) logKept(c *MigratedReplica, why string) {
	p.mu.Lock()
	before := p.keptLogged[c.Dir]
	p.keptLogged[c.Dir] = true
	p.mu.Unlock()
	if !before {
		p.opt.Log.Errorf("JetStream stream '%s > %s': the replica that this server migrated from nats-server is not served, and stays in %s: %s", c.Account, c.Stream, c.Dir, why)
	}
}

// removeReplaced removes copies that were set aside, once this server's new copy has all their messages.
func (p *Regrouper) removeReplaced() {
	p.mu.Lock()
	list := slices.Clone(p.aside)
	p.mu.Unlock()
	for _, c := range list {
		a := p.opt.Streams.Get(c.Account, c.Stream)
		switch {
		case a == nil || a.ID != c.ID:
			continue
		case a.StreamConfig == nil: // the stream was deleted
		case a.Migrated != nil && a.Migrated.Missing > 0:
			p.logKept(c, "it may have messages that were lost by the replica from which the stream was bootstrapped")
			continue
		case a.Migrated == nil || c.Compare(a.Migrated) > 0 || c.Last > a.Migrated.Last:
			p.logKept(c, fmt.Sprintf("it has messages up to %d that the others did not have when the stream was bootstrapped", c.Last))
			continue
		case !p.opt.Has(c.key(), c.Last):
			continue
		}
		if err := p.removeReplica(c); err != nil {
			p.opt.Log.Warnf("JetStream: remove %s, which a new replica has replaced: %v", c.Dir, err)
		}
		p.mu.Lock()
		p.aside = slices.DeleteFunc(p.aside, func(x *MigratedReplica) bool { return x == c })
		p.mu.Unlock()
	}
}

// removeReplica removes midge's copy. The files of the nats-server stay.
func (p *Regrouper) removeReplica(c *MigratedReplica) error {
	err := metafile.Rename(p.opt.FS, c.Dir, layout.StreamFile, layout.DeletedFile)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	return layout.Clear(p.opt.FS, c.Dir, layout.DeletedFile)
}

// regroupRequest is what one server asks of another.
type regroupRequest struct {
	// Listed asks which of these streams and consumers the server's former list has.
	Listed []string `json:"listed,omitempty"`
	// Consumers asks for the consumers that the copy of a stream had.
	Consumers *MigratedReplica `json:"consumers,omitempty"`
	// Begin orders a copy to begin its stream.
	Begin *Beginning `json:"begin,omitempty"`
	// Gone sets a copy aside: the former cluster had deleted its stream.
	Gone *MigratedReplica `json:"gone,omitempty"`
}

// RegroupMethod names this package's calls between servers.
const RegroupMethod = "regroup"

// Serve handles another server's call. An empty question is answered with this server's offer.
func (p *Regrouper) Serve(c *rpc.Request) (any, *api.Error) {
	var q regroupRequest
	if err := c.Read(&q); err != nil {
		return nil, err
	}
	return p.serveRequest(&q), nil
}

func (p *Regrouper) serveRequest(q *regroupRequest) any {
	switch {
	case q.Listed != nil:
		return slices.DeleteFunc(q.Listed, func(id string) bool {
			if p.list == nil {
				return false
			}
			_, ok := slices.BinarySearch(p.list.IDs, id)
			return !ok
		})
	case q.Consumers != nil:
		list, err := p.opt.Consumers(q.Consumers.Account, q.Consumers.Stream)
		if err != nil {
			p.opt.Log.Warnf("JetStream stream '%s > %s': the consumers of a nats-server: %v", q.Consumers.Account, q.Consumers.Stream, err)
		}
		return replicaConsumers{Known: err == nil, List: list}
	case q.Begin != nil:
		if q.Begin.Copy = p.findReplica(q.Begin.Copy); q.Begin.Copy != nil {
			if err := p.opt.Begin(q.Begin); err != nil {
				p.opt.Log.Warnf("JetStream stream '%s > %s' cannot start yet: %v", q.Begin.Copy.Account, q.Begin.Copy.Stream, err)
			}
		}
		return nil
	case q.Gone != nil:
		if c := p.findReplica(q.Gone); c != nil {
			p.keepDeletedReplica(c)
		}
		return nil
	}
	o := offer{Server: p.opt.Server, Copies: p.unassignedReplicas(), Part: !p.opt.Ready()}
	if p.list != nil {
		o.Term, o.Index, o.Servers = p.list.Term, p.list.Index, p.list.Servers
	}
	return o
}

// findReplica returns the copy that another server means, nil if it does not wait any more.
func (p *Regrouper) findReplica(x *MigratedReplica) *MigratedReplica {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.waiting[x.key()]; c != nil && c.ID == x.ID {
		return c
	}
	return nil
}

// keepDeletedReplica keeps a copy whose stream the former cluster had deleted.
func (p *Regrouper) keepDeletedReplica(c *MigratedReplica) {
	dir, err := layout.Quarantine(p.opt.FS, c.Dir)
	if err != nil {
		p.opt.Log.Warnf("JetStream stream '%s > %s': %v", c.Account, c.Stream, err)
		return
	}
	p.RemoveWaiting(c)
	p.opt.Log.Warnf("JetStream stream '%s > %s' was deleted in the nats-server cluster while this server was away: it is not served, and kept in %s", c.Account, c.Stream, dir)
}
