package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// An orphan is a replica that has lost both its assignment and its Raft log. This happens, for example, when only the
// stream directories are restored from a backup.
//
// A replica's store contains only committed entries, so the most advanced orphan of a stream has everything that the
// other orphans have. Its server waits until no more advanced orphan can appear. That server then assigns the stream
// again and bootstraps a new Raft group. The other servers quarantine their orphans and catch up from the new group.
// [JC-98]

// OrphansMethod asks a server for its orphans of the given streams. The body is an orphanRequest, the response an
// orphanReport.
const OrphansMethod = "orphans"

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

// RecoverOrphans assigns each stream for which this server has the most advanced orphan. It blocks on requests to other
// servers. Call it periodically.
func (srv *Server) RecoverOrphans() {
	st := srv.cluster.Load().Node.State()
	if !st.IsCurrent() || st.Removed || slices.ContainsFunc(st.Members, func(server string) bool { return !st.IsPresent(server) }) {
		return
	}
	for _, c := range srv.opt.InUse() {
		for names := range slices.Chunk(c.listUnassignedReplicas(), orphansPerRequest) {
			reports, err := srv.requestOrphanReports(st, &orphanRequest{c.account, names})
			if err != nil {
				srv.log.Debugf("JetStream: ask for replicas without an assignment: %v", err)
				break
			}
			for _, name := range names {
				if servers := chooseServersForOrphan(st, name, reports); len(servers) > 0 {
					c.Do(name, func(ch *Change) { ch.assignOrphan(reports[0].Orphans[name], servers) })
				}
			}
		}
	}
}

// listUnassignedReplicas returns the names of the streams whose replicas on this server are offline because they have
// no assignment.
func (c *Catalog) listUnassignedReplicas() (names []string) {
	for name, why := range c.OfflineStreams() {
		if errors.Is(why, errNotAssigned) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// requestOrphanReports returns the orphan reports of all servers, starting with this server's own report.
func (srv *Server) requestOrphanReports(st *cluster.State, q *orphanRequest) ([]*orphanReport, error) {
	own, refused := srv.reportOrphans(q)
	if refused != nil {
		return nil, refused
	}
	reports := []*orphanReport{own}
	for _, server := range st.OtherServers(srv.opt.Name) {
		r := new(orphanReport)
		if err := srv.cluster.Load().RPC.Call(server, OrphansMethod, q, r, func() bool { return !srv.opt.IsRunning() }); err != nil {
			return nil, err
		}
		reports = append(reports, r)
	}
	return reports, nil
}

// chooseServersForOrphan returns the servers to which an orphaned stream should be assigned, starting with this server.
// It returns nil if this server does not have the most advanced orphan, or if an offline server might have a more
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

// ServeOrphans handles OrphansMethod.
func (srv *Server) ServeOrphans(r *rpc.Request) (any, *api.Error) {
	q := new(orphanRequest)
	if err := r.Decode(q); err != nil {
		return nil, err
	}
	if srv.opt.Find(q.Account) == nil && srv.opt.LoadAccount != nil {
		srv.opt.LoadAccount(q.Account) // this also opens its streams
	}
	return srv.reportOrphans(q)
}

// reportOrphans reports which of the requested streams are orphans here.
func (srv *Server) reportOrphans(q *orphanRequest) (*orphanReport, *api.Error) {
	c, node := srv.opt.Find(q.Account), srv.cluster.Load().Node
	if c == nil || srv.hasUnopenedStreams() || !srv.opt.IsRunning() {
		return nil, api.ErrClusterNotAvail
	}
	var logs []string
	if node.Call(func() { logs = node.Host().SavedGroups() }) != nil {
		return nil, api.ErrClusterNotAvail
	}
	r := &orphanReport{Orphans: make(map[string]*orphanReplica), NonOrphans: make(map[string]time.Time)}
	for _, name := range q.Streams {
		c.Do(name, func(ch *Change) {
			switch o := ch.describeOrphan(); {
			case o != nil && !slices.Contains(logs, o.group):
				r.Orphans[name] = o
			case ch.state == open:
				r.NonOrphans[name] = ch.stream.Created
			case ch.why != nil || ch.state == closed:
				r.NonOrphans[name] = time.Time{}
			}
		})
	}
	return r, nil
}

// describeOrphan describes the entry's replica, or returns nil unless it is offline and can be given a new assignment.
func (ch *Change) describeOrphan() *orphanReplica {
	if !errors.Is(ch.why, errNotAssigned) {
		return nil
	}
	if ch.orphan == nil {
		err := ch.readStored()
		if err == nil {
			err = ch.inspect(true, func(s *stream.Stream) {
				state := s.Messages.State()
				ch.orphan = &orphanReplica{
					Server: ch.srv.opt.Name, Created: s.Created, LastSeq: state.LastSeq, Applied: state.Applied,
					config: s.Config(), group: ch.stored.Group, identity: s.FileStore().Identity(),
				}
			})
		}
		if err != nil {
			ch.setOffline(err)
			return nil
		}
	}
	if !reconcile.CanAssignOrphan(ch.assignment(), ch.orphan.Created) {
		return nil
	}
	return ch.orphan
}

// assignOrphan assigns an orphaned stream to the given servers, with this server as the bootstrap server. The
// reconciler then opens the stream and bootstraps its group. If the assignment fails, RecoverOrphans tries again later.
func (ch *Change) assignOrphan(o *orphanReplica, servers []string) {
	if ch.describeOrphan() != o || !ch.srv.opt.IsRunning() {
		return
	}
	// Save the stream without its old group name. Otherwise the name would differ from the one in the new assignment,
	// and the replica would be quarantined. The old name cannot be reused, because a server may yet return with the old
	// group's log.
	if err := ch.saveMetadata(o.config, o.Created); err != nil {
		ch.logf(ch.srv.log.Errorf, ": assign it again: %v", err)
		return
	}
	id := layout.StreamID(ch.key.Account, ch.name, o.Created)
	rec := &meta.Record{
		ID: id, Members: servers, Created: o.Created, BootstrapServer: ch.srv.opt.Name, StoreIdentity: o.identity,
		Group: fmt.Sprintf("S-%s-r%08x", id, crc32.ChecksumIEEE([]byte(o.group))),
	}
	switch err := ch.cl.Registrar.Assign(ch.key.Account, rec, o.config, true); {
	case err == nil:
		ch.logf(ch.srv.log.Warnf,
			" had lost its assignment, and continues from this server's replica, which is the most advanced: its last sequence is %d", o.LastSeq)
	case err.IsTaken():
		ch.setOffline(errStreamConflict)
	default:
		ch.logf(ch.srv.log.Debugf, ": assign it again: %v", err)
	}
}
