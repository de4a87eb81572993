package jetstream

import (
	"cmp"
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
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// An orphan is a replica whose assignment and Raft log are both lost, as when only the directories of the
// streams were restored from a backup. A replica's store has only committed entries, so the most advanced
// orphan has all that the others have. Once no better one can turn up, its server assigns the stream
// again and bootstraps a new group. The other servers quarantine theirs, and catch up. [JC-98]

// callOrphans asks a server what it has of some streams: orphanQuestion, answered by orphanReport.
const callOrphans = "orphans"

// orphansPerCall bounds the streams in one question.
const orphansPerCall = 100

type orphanQuestion struct {
	Account string   `json:"account"`
	Streams []string `json:"streams"`
}

type orphanReport struct {
	Orphans map[string]*orphan `json:"orphans,omitempty"` // by stream
	// Others are the streams of which the server has something else, which may be more current, with their
	// time of creation if they are open.
	Others map[string]time.Time `json:"others,omitempty"`
}

// orphan is how far such a replica is.
type orphan struct {
	Server  string    `json:"server"`
	Created time.Time `json:"created"`
	LastSeq uint64    `json:"last_seq"`
	Applied uint64    `json:"applied"`

	// Known on its own server only.
	config   *api.StreamConfig
	group    string
	identity uint64
}

// isUnassigned reports whether the orphan may still be assigned, given the assignment of its name.
func (o *orphan) isUnassigned(l *meta.Listing) bool { return l == nil || l.YieldsTo(o.Created) }

// orphanCache saves opening the stores for each question.
type orphanCache struct {
	mu    sync.Mutex // guards the field below
	found map[meta.Key]*orphan
}

// recoverOrphans assigns the streams of which this server has the best orphan. It waits for other servers.
func (sh *sharing) recoverOrphans() {
	sh.orphans.mu.Lock()
	maps.DeleteFunc(sh.orphans.found, func(k meta.Key, o *orphan) bool { return !o.isUnassigned(sh.streams.Get(k.Account, k.Stream)) })
	sh.orphans.mu.Unlock()
	st := sh.site.State()
	if !sh.isMetaCurrent() || st.Removed || slices.ContainsFunc(st.Members, func(server string) bool { return !st.IsPresent(server) }) {
		return
	}
	for _, t := range sh.engine.tenantList() {
		for names := range slices.Chunk(t.listUnassigned(), orphansPerCall) {
			reports, err := sh.askForOrphans(st, &orphanQuestion{t.name, names})
			if err != nil {
				sh.engine.log.Debugf("JetStream: ask for replicas without an assignment: %v", err)
				break
			}
			for _, name := range names {
				if servers := chooseOrphans(st, name, reports); len(servers) > 0 {
					t.assignOrphan(reports[0].Orphans[name], servers)
				}
			}
		}
	}
}

// listUnassigned returns the replicas that are offline because the meta group does not know their streams.
func (t *tenant) listUnassigned() []string {
	t.mu.RLock()
	offline := maps.Clone(t.offline)
	t.mu.RUnlock()
	maps.DeleteFunc(offline, func(_, why string) bool { return why != errNotListed.Error() })
	return slices.Sorted(maps.Keys(offline))
}

// askForOrphans returns the reports of all servers, this one's first.
func (sh *sharing) askForOrphans(st *cluster.State, q *orphanQuestion) ([]*orphanReport, error) {
	own, refused := sh.reportOrphans(q)
	if refused != nil {
		return nil, refused
	}
	reports := []*orphanReport{own}
	for _, server := range st.Others(sh.engine.opts.ServerName) {
		r := new(orphanReport)
		if err := sh.peers.Ask(server, callOrphans, q, r, sh.isStopped); err != nil {
			return nil, err
		}
		reports = append(reports, r)
	}
	return reports, nil
}

func (sh *sharing) isStopped() bool { return !sh.engine.isStarted() }

// chooseOrphans returns the servers that are to have a stream, this one first. It returns nil unless this
// server has the best orphan, and no server that is away can have a better one.
func chooseOrphans(st *cluster.State, name string, reports []*orphanReport) (servers []string) {
	own := reports[0].Orphans[name]
	if own == nil {
		return nil
	}
	var found []*orphan
	for _, r := range reports {
		if created, ok := r.Others[name]; ok && (created.IsZero() || !created.Before(own.Created)) {
			return nil
		}
		if o := r.Orphans[name]; o != nil {
			found = append(found, o)
		}
	}
	slices.SortFunc(found, func(a, b *orphan) int { // of streams with the same name, the older ones were deleted
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.LastSeq, a.LastSeq), cmp.Compare(b.Applied, a.Applied), cmp.Compare(a.Server, b.Server))
	})
	if found[0] != own {
		return nil
	}
	replicas := max(own.config.Replicas, 1)
	same := slices.DeleteFunc(slices.Clone(found), func(o *orphan) bool { return !o.Created.Equal(own.Created) })
	if len(same) < replicas && len(reports) < st.ExpectedServers() {
		return nil
	}
	for _, o := range found[:min(len(found), replicas)] {
		servers = append(servers, o.Server)
	}
	return servers
}

// reportOrphans answers callOrphans.
func (sh *sharing) reportOrphans(q *orphanQuestion) (*orphanReport, *api.Error) {
	e := sh.engine
	e.findAccount(q.Account) // which opens its streams
	t := e.tenant(q.Account)
	if t == nil || sh.opening.Load() || !e.isStarted() {
		return nil, api.ErrClusterNotAvail
	}
	var logs []string
	if sh.site.Call(func() { logs = sh.site.Host().Saved() }) != nil {
		return nil, api.ErrClusterNotAvail
	}
	t.change.Lock()
	defer t.change.Unlock()
	r := &orphanReport{Orphans: make(map[string]*orphan), Others: make(map[string]time.Time)}
	for _, name := range q.Streams {
		why := t.offlineReason(name)
		if s := t.stream(name); s != nil {
			r.Others[name] = s.Created
			continue
		} else if why == "" {
			continue
		}
		if why == errNotListed.Error() {
			o, err := t.findOrphan(name)
			if err != nil {
				t.takeOffline(name, err)
			} else if o.isUnassigned(t.listing(name)) && !slices.Contains(logs, o.group) {
				r.Orphans[name] = o
				continue
			}
		}
		r.Others[name] = time.Time{}
	}
	return r, nil
}

// findOrphan reads how far an offline replica is. change is held.
func (t *tenant) findOrphan(name string) (*orphan, error) {
	cache, k := &t.engine.shared.Load().orphans, meta.Key{Account: t.name, Stream: name}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if o := cache.found[k]; o != nil {
		return o, nil
	}
	dir := path.Join(t.folder(), name)
	m, _, err := layout.ReadStream(t.engine.opts.FS, dir)
	if err != nil {
		return nil, err
	}
	if m.Name != name {
		return nil, fmt.Errorf("it has no assignment, and its directory does not have the name of its stream %q: rename it while the server is stopped", m.Name)
	}
	s := stream.New(t.streamEnv, m.Config, m.Created, dir)
	s.Copied = true
	if err := s.Open(m.Config); err != nil {
		return nil, err
	}
	state := s.Messages.State()
	o := &orphan{
		Server: t.engine.opts.ServerName, Created: m.Created, LastSeq: state.LastSeq, Applied: state.Applied,
		config: m.Config, group: m.Group, identity: s.Messages.(*file.Store).Identity(),
	}
	if err := t.closeUnstarted(s); err != nil {
		return nil, err
	}
	if cache.found == nil {
		cache.found = make(map[meta.Key]*orphan)
	}
	cache.found[k] = o
	return o, nil
}

// assignOrphan assigns a stream to servers, with this one as the holder. The reconciler does the rest. After
// an error it is tried again.
func (t *tenant) assignOrphan(o *orphan, servers []string) {
	name, e := o.config.Name, t.engine
	t.change.Lock()
	defer t.change.Unlock()
	if t.offlineReason(name) != errNotListed.Error() || !o.isUnassigned(t.listing(name)) || !e.isStarted() {
		return
	}
	// A replica that names another group than its assignment would be quarantined. And the new group has
	// a new name, since a server may yet return with the log of the former one.
	s := stream.New(t.streamEnv, o.config, o.Created, path.Join(t.folder(), name))
	entry := &meta.Stream{
		ID: identity(s), Members: servers, Created: o.Created, Holder: e.opts.ServerName, Identity: o.identity,
		Group: fmt.Sprintf("S-%s-r%08x", identity(s), crc32.ChecksumIEEE([]byte(o.group))),
	}
	if err := s.Save(o.config); err != nil {
		e.log.Errorf("JetStream stream '%s > %s': assign it again: %v", t.name, name, err)
		return
	}
	switch err := e.shared.Load().list.Enlist(t.name, entry, o.config, true); {
	case err == nil:
		e.log.Warnf("JetStream stream '%s > %s' had lost its assignment, and continues from this server's replica, which is the most advanced: its last sequence is %d", t.name, name, o.LastSeq)
	case err.IsTaken():
		t.takeOffline(name, errTaken)
	default:
		e.log.Debugf("JetStream stream '%s > %s': assign it again: %v", t.name, name, err)
	}
}
