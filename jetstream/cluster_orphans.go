package jetstream

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// An orphan is a replica that has lost both its assignment and its Raft log. This happens, for example, when only the
// stream directories are restored from a backup.
//
// A replica's store contains only committed entries, so the most advanced orphan of a stream has everything that the
// other orphans have. Its server waits until no more advanced orphan can appear. That server then assigns the stream
// again and bootstraps a new Raft group. The other servers quarantine their orphans and catch up from the new group.
// [JC-98]

// orphansMethod asks a server for its orphans of the given streams. The body is an orphanRequest, the response an
// orphanReport.
const orphansMethod = "orphans"

// orphansPerRequest is the maximum number of streams in one orphanRequest.
const orphansPerRequest = 100

type orphanRequest struct {
	Account string   `json:"account"`
	Streams []string `json:"streams"`
}

type orphanReport struct {
	Orphans map[string]*orphanReplica `json:"orphans,omitempty"` // by stream
	// NonOrphans lists the requested streams that the server has, but not as orphans. Their data may be newer than any
	// orphan's. The value is the stream's creation time if the stream is open, and zero otherwise.
	NonOrphans map[string]time.Time `json:"others,omitempty"`
}

// orphanReplica describes a replica that has lost its assignment and its Raft log, and how up to date the replica is.
type orphanReplica struct {
	Server  string    `json:"server"`
	Created time.Time `json:"created"`
	LastSeq uint64    `json:"last_seq"`
	Applied uint64    `json:"applied"` // index of the last Raft entry that was applied to the store

	// The remaining fields are set only on the server that has the orphan.
	config   *api.StreamConfig
	group    string
	identity uint64 // the identity of the replica's file store
}

// canBeAssigned reports whether the orphan can still be given an assignment. The argument is the current assignment for
// the stream's name, or nil.
func (o *orphanReplica) canBeAssigned(a *meta.Assignment) bool {
	return a == nil || a.IsSupersededBy(o.Created)
}

// orphanCache caches the descriptions of replicas that have no assignment (orphans), so that their stores need not be
// opened for every request.
type orphanCache struct {
	mu       sync.Mutex // guards the field below
	byStream map[meta.Key]*orphanReplica
}

// recoverOrphans assigns each stream for which this server has the most advanced orphan. It blocks on requests to
// other servers.
func (ce *clusterEngine) recoverOrphans() {
	ce.orphans.mu.Lock()
	maps.DeleteFunc(ce.orphans.byStream, func(k meta.Key, o *orphanReplica) bool {
		return !o.canBeAssigned(ce.assignments.Get(k.Account, k.Stream))
	})
	ce.orphans.mu.Unlock()
	st := ce.node.State()
	if !ce.isMetaCurrent() || st.Removed || slices.ContainsFunc(st.Members, func(server string) bool { return !st.IsPresent(server) }) {
		return
	}
	for _, acc := range ce.engine.accountList() {
		for names := range slices.Chunk(acc.listUnassignedReplicas(), orphansPerRequest) {
			reports, err := ce.requestOrphanReports(st, &orphanRequest{acc.name, names})
			if err != nil {
				ce.engine.log.Debugf("JetStream: ask for replicas without an assignment: %v", err)
				break
			}
			for _, name := range names {
				if servers := chooseServersForOrphan(st, name, reports); len(servers) > 0 {
					acc.assignOrphan(reports[0].Orphans[name], servers)
				}
			}
		}
	}
}

// listUnassignedReplicas returns the names of the streams whose replicas on this server are offline because they have no
// assignment.
func (acc *account) listUnassignedReplicas() []string {
	acc.mu.RLock()
	offline := maps.Clone(acc.offline)
	acc.mu.RUnlock()
	maps.DeleteFunc(offline, func(_ string, why error) bool { return !errors.Is(why, errNotAssigned) })
	return slices.Sorted(maps.Keys(offline))
}

// requestOrphanReports returns the orphan reports of all servers, starting with this server's own report.
func (ce *clusterEngine) requestOrphanReports(st *cluster.State, q *orphanRequest) ([]*orphanReport, error) {
	own, refused := ce.reportOrphans(q)
	if refused != nil {
		return nil, refused
	}
	reports := []*orphanReport{own}
	for _, server := range st.OtherServers(ce.engine.opts.ServerName) {
		r := new(orphanReport)
		if err := ce.rpc.Call(server, orphansMethod, q, r, ce.isStopped); err != nil {
			return nil, err
		}
		reports = append(reports, r)
	}
	return reports, nil
}

func (ce *clusterEngine) isStopped() bool { return !ce.engine.isStarted() }

// chooseServersForOrphan returns the servers to which an orphaned stream should be assigned, starting with this server. It
// returns nil if this server does not have the most advanced orphan, or if an offline server might have a more
// advanced one.
func chooseServersForOrphan(st *cluster.State, name string, reports []*orphanReport) (servers []string) {
	own := reports[0].Orphans[name]
	if own == nil {
		return nil
	}
	var found []*orphanReplica
	for _, r := range reports {
		if created, ok := r.NonOrphans[name]; ok && (created.IsZero() || !created.Before(own.Created)) {
			return nil
		}
		if o := r.Orphans[name]; o != nil {
			found = append(found, o)
		}
	}
	// Sort by creation time first: among streams with the same name, all but the newest have been deleted.
	slices.SortFunc(found, func(a, b *orphanReplica) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.LastSeq, a.LastSeq), cmp.Compare(b.Applied, a.Applied), cmp.Compare(a.Server, b.Server))
	})
	if found[0] != own {
		return nil
	}
	replicas := max(own.config.Replicas, 1)
	same := slices.DeleteFunc(slices.Clone(found), func(o *orphanReplica) bool { return !o.Created.Equal(own.Created) })
	if len(same) < replicas && len(reports) < st.ExpectedServers() {
		return nil
	}
	for _, o := range found[:min(len(found), replicas)] {
		servers = append(servers, o.Server)
	}
	return servers
}

// reportOrphans handles orphansMethod. It tells another server which of the requested streams are orphans here.
func (ce *clusterEngine) reportOrphans(q *orphanRequest) (*orphanReport, *api.Error) {
	e := ce.engine
	// Load the account if necessary, which also opens its streams.
	e.findAccount(q.Account)
	acc := e.account(q.Account)
	if acc == nil || ce.recoveryPending.Load() || !e.isStarted() {
		return nil, api.ErrClusterNotAvail
	}
	var logs []string
	if ce.node.Call(func() { logs = ce.node.Host().SavedGroups() }) != nil {
		return nil, api.ErrClusterNotAvail
	}
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	r := &orphanReport{Orphans: make(map[string]*orphanReplica), NonOrphans: make(map[string]time.Time)}
	for _, name := range q.Streams {
		why := acc.offlineError(name)
		if s := acc.stream(name); s != nil {
			r.NonOrphans[name] = s.Created
			continue
		} else if why == nil {
			continue
		}
		if errors.Is(why, errNotAssigned) {
			o, err := acc.describeOrphan(name)
			if err != nil {
				acc.markStreamOffline(name, err)
			} else if o.canBeAssigned(acc.assignment(name)) && !slices.Contains(logs, o.group) {
				r.Orphans[name] = o
				continue
			}
		}
		r.NonOrphans[name] = time.Time{}
	}
	return r, nil
}

// describeOrphan describes the offline replica of the named stream, reading it from disk unless it is cached. The caller
// holds changeMu.
func (acc *account) describeOrphan(name string) (*orphanReplica, error) {
	cache, k := &acc.engine.cluster.Load().orphans, meta.Key{Account: acc.name, Stream: name}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if o := cache.byStream[k]; o != nil {
		return o, nil
	}
	dir := path.Join(acc.directory(), name)
	m, _, err := layout.ReadStream(acc.engine.opts.FS, dir)
	if err != nil {
		return nil, err
	}
	if m.Name != name {
		return nil, fmt.Errorf("it has no assignment, and its directory does not have the name of its stream %q: rename it while the server is stopped", m.Name)
	}
	s := stream.New(acc.streamEnv, m.Config, m.Created, dir)
	s.Replicated = true
	if err := s.Open(m.Config); err != nil {
		return nil, err
	}
	state := s.Messages.State()
	o := &orphanReplica{
		Server: acc.engine.opts.ServerName, Created: m.Created, LastSeq: state.LastSeq, Applied: state.Applied,
		config: m.Config, group: m.Group, identity: s.FileStore().Identity(),
	}
	if err := acc.closeUnstartedStream(s); err != nil {
		return nil, err
	}
	if cache.byStream == nil {
		cache.byStream = make(map[meta.Key]*orphanReplica)
	}
	cache.byStream[k] = o
	return o, nil
}

// assignOrphan assigns an orphaned stream to the given servers, with this server as the bootstrap server. The
// reconciler then opens the stream and bootstraps its group. If the assignment fails, recoverOrphans tries again later.
func (acc *account) assignOrphan(o *orphanReplica, servers []string) {
	name, e := o.config.Name, acc.engine
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	if !errors.Is(acc.offlineError(name), errNotAssigned) || !o.canBeAssigned(acc.assignment(name)) || !e.isStarted() {
		return
	}
	// Save the stream without its old group name. Otherwise the name would differ from the one in the new assignment,
	// and the replica would be quarantined. The old name cannot be reused, because a server may yet return with the old
	// group's log.
	s := stream.New(acc.streamEnv, o.config, o.Created, path.Join(acc.directory(), name))
	entry := &meta.Record{
		ID: streamID(s), Members: servers, Created: o.Created, BootstrapServer: e.opts.ServerName, StoreIdentity: o.identity,
		Group: fmt.Sprintf("S-%s-r%08x", streamID(s), crc32.ChecksumIEEE([]byte(o.group))),
	}
	if err := s.SaveConfig(o.config); err != nil {
		e.log.Errorf("JetStream stream '%s > %s': assign it again: %v", acc.name, name, err)
		return
	}
	switch err := e.cluster.Load().registrar.Assign(acc.name, entry, o.config, true); {
	case err == nil:
		e.log.Warnf("JetStream stream '%s > %s' had lost its assignment, and continues from this server's replica, which is the most advanced: its last sequence is %d", acc.name, name, o.LastSeq)
	case err.IsTaken():
		acc.markStreamOffline(name, errStreamConflict)
	default:
		e.log.Debugf("JetStream stream '%s > %s': assign it again: %v", acc.name, name, err)
	}
}
