package migrate

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ClusterMigratorOptions configure a ClusterMigrator. All are required.
type ClusterMigratorOptions struct {
	Server string // the name of this server
	FS     vfs.FS
	Dir    string // the directory of this server's streams
	Log    core.Logger
	// State returns this server's current view of the meta group. Streams holds the meta group's stream assignments.
	State   func() *cluster.State
	Streams *meta.Assignments
	RPC     *rpc.Endpoint
	// Bootstrap starts a stream from a migrated replica on this server. If the stream is replicated, it also creates
	// the stream's Raft group.
	Bootstrap func(b *BootstrapRequest) error
	// Consumers returns a stream's consumers as stored in the nats-server files on this server.
	Consumers func(account, stream string) ([]NATSConsumer, error)
	// Reconcile reconciles this server's replica of a stream with its assignment.
	Reconcile func(k meta.Key)
	// Ready reports whether this server has finished loading its streams. By then, each of them has been passed to
	// HoldReplicaUntilAssigned.
	Ready func() bool
	// HasReplicaUpTo reports whether this server's new replica of a stream is complete at least up to lastSeq.
	HasReplicaUpTo func(k meta.Key, lastSeq uint64) bool
}

// ClusterMigrator reassembles, together with the other servers, the streams of a nats-server cluster from their
// migrated replicas. Any goroutine may call its methods.
type ClusterMigrator struct {
	opt      ClusterMigratorOptions
	natsMeta *natsMeta // the nats-server cluster's meta state; nil if this server was in no such cluster

	mu                 sync.Mutex // guards the fields below
	waiting            map[meta.Key]*MigratedReplica
	quarantined        []*MigratedReplica
	loggedUnservedDirs map[string]bool // directories of the replicas that logUnservedReplica has already reported
	// pendingBootstraps holds the streams that have a waiting replica on any server, each with the reason for the wait.
	// It is non-nil only on the meta leader, and only after every server has reported its waiting replicas.
	pendingBootstraps map[meta.Key]pendingBootstrap

	// These fields are used only by Run, and only on the meta leader.
	waitingSince time.Time // when replicas began to wait
	loggedAt     time.Time // when the reasons for waiting were last logged
}

// pendingBootstrap holds the ID of a stream that has not been bootstrapped yet, and the reason why it is waiting.
type pendingBootstrap struct{ id, why string }

// NewClusterMigrator returns a ClusterMigrator.
func NewClusterMigrator(opt ClusterMigratorOptions) *ClusterMigrator {
	p := &ClusterMigrator{opt: opt, waiting: make(map[meta.Key]*MigratedReplica), loggedUnservedDirs: make(map[string]bool)}
	var err error
	p.natsMeta, err = readNATSMeta(opt.FS, opt.Dir)
	if err != nil {
		opt.Log.Errorf("JetStream: the meta group of the nats-server cluster cannot be read: %v", err)
		p.natsMeta = nil
	}
	return p
}

// HoldReplicaUntilAssigned reports whether a stream on disk must not be served. That is the case for a migrated replica
// that is waiting for the other replicas or has been quarantined. The ClusterMigrator starts tracking each replica that
// it holds back.
func (p *ClusterMigrator) HoldReplicaUntilAssigned(account, dir string, m *layout.StreamFileMeta) bool {
	if m.Migrated == nil {
		return false
	}
	c := &MigratedReplica{Account: account, Stream: m.Name, ID: layout.StreamID(account, m.Name, m.Created), Migrated: *m.Migrated, Dir: dir}
	quarantined := layout.IsQuarantined(dir)
	a := p.opt.Streams.GetLive(account, m.Name)
	isChosen := a != nil && a.ID == c.ID && a.BootstrapServer == p.opt.Server
	if isChosen && !quarantined {
		// This replica was chosen to bootstrap the stream, so it can be served.
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if quarantined {
		p.quarantined = append(p.quarantined, c)
	} else {
		p.waiting[c.key()] = c
	}
	return true
}

// UntrackMigratedReplica removes c from the set of waiting replicas.
func (p *ClusterMigrator) UntrackMigratedReplica(c *MigratedReplica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting[c.key()] == c {
		delete(p.waiting, c.key())
	}
}

// CountUnassignedReplicas returns the number of migrated replicas on this server whose streams have no assignment yet.
// While a server from a nats-server cluster is still loading its streams, the number is unknown and
// CountUnassignedReplicas returns 1.
func (p *ClusterMigrator) CountUnassignedReplicas() int {
	if p.natsMeta != nil && !p.opt.Ready() {
		return 1
	}
	return len(p.unassignedReplicas())
}

// replicasAwaitingBootstrap returns this server's migrated replicas that are not served yet. Each waits for the meta
// leader to choose the server that bootstraps its stream.
func (p *ClusterMigrator) replicasAwaitingBootstrap() []*MigratedReplica {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.waiting))
}

// unassignedReplicas returns the waiting replicas whose streams have no assignment.
func (p *ClusterMigrator) unassignedReplicas() (list []MigratedReplica) {
	for _, c := range p.replicasAwaitingBootstrap() {
		if a := p.opt.Streams.GetLive(c.Account, c.Stream); a == nil {
			list = append(list, *c)
		}
	}
	return list
}

// BootstrapWaitReason returns the reason why a stream has not been bootstrapped yet, or "" if the stream is not known
// to be waiting. On servers other than the meta leader it always returns "".
func (p *ClusterMigrator) BootstrapWaitReason(k meta.Key) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pendingBootstraps[k].why
}

// BlocksStreamCreation reports whether the creation of a new stream must wait. It must wait while any server has a
// migrated replica with the same stream name but another ID, and that replica is not served yet. If this server knows
// that unserved replicas exist but not their stream names, all new streams must wait.
func (p *ClusterMigrator) BlocksStreamCreation(k meta.Key, id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pendingBootstraps == nil {
		return anyServerHasPendingMigrations(p.opt.State())
	}
	a, ok := p.pendingBootstraps[k]
	return ok && a.id != id
}

// HasReplicaAwaitingBootstrap reports whether this server has a migrated replica of the stream that is still waiting to
// be served or replaced. If the meta leader chooses that replica, Run bootstraps the stream from it. Once the stream is
// assigned, Run also retries a failed bootstrap.
func (p *ClusterMigrator) HasReplicaAwaitingBootstrap(k meta.Key) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting[k] != nil
}

// Quarantine moves this server's waiting replica of a stream, if there is one, to a quarantine directory. It is
// called when another server's replica was chosen.
func (p *ClusterMigrator) Quarantine(k meta.Key) error {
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
	p.quarantined = append(p.quarantined, &moved)
	return nil
}

// regroupInterval is how often Run checks for work.
const regroupInterval = time.Second

// Run reassembles streams until stop is closed.
func (p *ClusterMigrator) Run(stop <-chan struct{}) {
	group.Every(regroupInterval, stop, func() {
		st := p.opt.State()
		if !st.Usable || st.Leader == "" {
			return
		}
		for _, c := range p.replicasAwaitingBootstrap() {
			p.reconcile(c)
		}
		p.removeReplacedReplicas()
		if st.Leads {
			p.bootstrapReadyStreams(st)
			return
		}
		p.setPendingBootstraps(nil)
		p.waitingSince = time.Time{}
	})
}

// reconcile acts on the assignment of the stream that the waiting replica c belongs to. Depending on that assignment,
// the replica keeps waiting, bootstraps the stream, is replaced by a new replica, or is removed.
func (p *ClusterMigrator) reconcile(c *MigratedReplica) {
	a := p.opt.Streams.Get(c.Account, c.Stream)
	var err error
	switch {
	case a == nil || (a.StreamConfig == nil && a.ID != c.ID):
		return // no replica has been chosen yet
	case a.StreamConfig == nil:
		p.UntrackMigratedReplica(c)
		err = p.removeReplica(c)
	case a.ID != c.ID || a.Group == "":
		p.logUnservedReplica(c, "another server has a stream of its name")
	case a.BootstrapServer == p.opt.Server && a.Migrated != nil && c.Compare(a.Migrated) == 0:
		// This replica was chosen, but a crash interrupted the first attempt to bootstrap the stream.
		err = p.opt.Bootstrap(&BootstrapRequest{Replica: c, Servers: a.Members})
	case slices.Contains(a.Members, p.opt.Server):
		p.opt.Reconcile(c.key())
		p.mu.Lock()
		// Reconcile normally quarantines c to free its directory for the new replica. If c is still waiting, the new
		// replica got another directory. In that case leave c in place, and only list it as quarantined.
		if p.waiting[c.key()] == c {
			delete(p.waiting, c.key())
			p.quarantined = append(p.quarantined, c)
		}
		p.mu.Unlock()
	}
	if err != nil {
		p.opt.Log.Warnf("JetStream stream '%s > %s': nats-server's replica: %v", c.Account, c.Stream, err)
	}
}

// logUnservedReplica logs, once, why a replica is kept but not served.
func (p *ClusterMigrator) logUnservedReplica(c *MigratedReplica, why string) {
	p.mu.Lock()
	before := p.loggedUnservedDirs[c.Dir]
	p.loggedUnservedDirs[c.Dir] = true
	p.mu.Unlock()
	if !before {
		p.opt.Log.Errorf("JetStream stream '%s > %s': the replica that this server migrated from nats-server is not served, and stays in %s: %s",
			c.Account, c.Stream, c.Dir, why)
	}
}

// removeReplacedReplicas deletes the quarantined replicas that are no longer needed. A replica is no longer needed once
// the stream's new replica on this server has all its messages.
func (p *ClusterMigrator) removeReplacedReplicas() {
	p.mu.Lock()
	list := slices.Clone(p.quarantined)
	p.mu.Unlock()
	for _, c := range list {
		a := p.opt.Streams.Get(c.Account, c.Stream)
		switch {
		case a == nil || a.ID != c.ID:
			continue
		case a.StreamConfig == nil: // the stream was deleted
		case a.Migrated != nil && a.Migrated.Missing > 0:
			p.logUnservedReplica(c, "it may have messages that were lost by the replica from which the stream was bootstrapped")
			continue
		case a.Migrated == nil || c.Compare(a.Migrated) > 0 || c.Last > a.Migrated.Last:
			p.logUnservedReplica(c, fmt.Sprintf("it has messages up to %d that the others did not have when the stream was bootstrapped", c.Last))
			continue
		case !p.opt.HasReplicaUpTo(c.key(), c.Last):
			continue
		}
		if err := p.removeReplica(c); err != nil {
			p.opt.Log.Warnf("JetStream: remove %s, which a new replica has replaced: %v", c.Dir, err)
		}
		p.mu.Lock()
		p.quarantined = slices.DeleteFunc(p.quarantined, func(x *MigratedReplica) bool { return x == c })
		p.mu.Unlock()
	}
}

// removeReplica deletes the directory of a migrated replica. The original nats-server files are left in place.
func (p *ClusterMigrator) removeReplica(c *MigratedReplica) error {
	err := metafile.Rename(p.opt.FS, c.Dir, layout.StreamFile, layout.DeletedFile)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	return layout.ClearStreamDir(p.opt.FS, c.Dir, layout.DeletedFile)
}

// clusterMigrationRequest is a request from the meta leader to a server. A request with no field set asks for a
// replicaReport, which lists the server's migrated replicas that are not served yet.
type clusterMigrationRequest struct {
	// IDsToCheck lists stream and consumer IDs. The server responds with those that the nats-server cluster had not
	// deleted, according to the server's saved copy of that cluster's meta state.
	IDsToCheck []string `json:"listed,omitempty"`
	// ConsumersOf asks the server for the consumers of this stream, as stored in its nats-server files.
	ConsumersOf *MigratedReplica `json:"consumers,omitempty"`
	// Bootstrap orders the server to bootstrap a stream from its replica.
	Bootstrap *BootstrapRequest `json:"begin,omitempty"`
	// Quarantine orders the server to quarantine a replica: the nats-server cluster had deleted its stream.
	Quarantine *MigratedReplica `json:"gone,omitempty"`
}

// RegroupMethod is the RPC method name of the requests that ClusterMigrators send to each other.
const RegroupMethod = "regroup"

// Serve handles another server's request.
func (p *ClusterMigrator) Serve(c *rpc.Request) (any, *api.Error) {
	var q clusterMigrationRequest
	if err := c.Decode(&q); err != nil {
		return nil, err
	}
	return p.serveRequest(&q), nil
}

func (p *ClusterMigrator) serveRequest(q *clusterMigrationRequest) any {
	switch {
	case q.IDsToCheck != nil:
		return slices.DeleteFunc(q.IDsToCheck, func(id string) bool {
			if p.natsMeta == nil {
				return false
			}
			_, ok := slices.BinarySearch(p.natsMeta.IDs, id)
			return !ok
		})
	case q.ConsumersOf != nil:
		list, err := p.opt.Consumers(q.ConsumersOf.Account, q.ConsumersOf.Stream)
		if err != nil {
			p.opt.Log.Warnf("JetStream stream '%s > %s': the consumers of a nats-server: %v", q.ConsumersOf.Account, q.ConsumersOf.Stream, err)
		}
		return replicaConsumers{Readable: err == nil, List: list}
	case q.Bootstrap != nil:
		q.Bootstrap.Replica = p.findReplica(q.Bootstrap.Replica)
		if q.Bootstrap.Replica != nil {
			if err := p.opt.Bootstrap(q.Bootstrap); err != nil {
				p.opt.Log.Warnf("JetStream stream '%s > %s' cannot start yet: %v", q.Bootstrap.Replica.Account, q.Bootstrap.Replica.Stream, err)
			}
		}
		return nil
	case q.Quarantine != nil:
		if c := p.findReplica(q.Quarantine); c != nil {
			p.quarantineDeletedReplica(c)
		}
		return nil
	}
	o := replicaReport{Server: p.opt.Server, Replicas: p.unassignedReplicas(), Partial: !p.opt.Ready()}
	if p.natsMeta != nil {
		o.Term = p.natsMeta.Term
		o.Index = p.natsMeta.Index
		o.MetaGroupSize = p.natsMeta.GroupSize
	}
	return o
}

// findReplica returns this server's waiting replica of the same stream as x, or nil if there is none.
func (p *ClusterMigrator) findReplica(x *MigratedReplica) *MigratedReplica {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.waiting[x.key()]; c != nil && c.ID == x.ID {
		return c
	}
	return nil
}

// quarantineDeletedReplica quarantines a replica whose stream the nats-server cluster had deleted. The replica is kept
// on disk but never served.
func (p *ClusterMigrator) quarantineDeletedReplica(c *MigratedReplica) {
	dir, err := layout.Quarantine(p.opt.FS, c.Dir)
	if err != nil {
		p.opt.Log.Warnf("JetStream stream '%s > %s': %v", c.Account, c.Stream, err)
		return
	}
	p.UntrackMigratedReplica(c)
	p.opt.Log.Warnf("JetStream stream '%s > %s' was deleted in the nats-server cluster while this server was away: it is not served, and kept in %s",
		c.Account, c.Stream, dir)
}
