package jetstream

import (
	"errors"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// If cluster_size is set, all servers of a system serve streams and keep one list of them
// (jetstream/internal/cluster). The leader of the list decides where a new stream goes, and checks that no
// two streams have a name or subject in common; the servers that have the stream do the rest.

// sharing is this server's part in that.
type sharing struct {
	engine     *Engine
	site       *cluster.Site
	streams    meta.Directory
	subjects   stream.SubjectIndex // of those streams
	peers      *rpc.Endpoint
	reconciler reconcile.Loop
	copies     replica.Registry
	placer     cluster.Placer
	list       *cluster.Registrar
	regroup    *migrate.Regrouper
	orphans    orphanCache
	handled    rpc.Dedupe

	interrupted interruptedCreates

	heldReads heldReads
	repeater  *rpc.Repeater
	work      func(r *request)                      // answers a call; a field, since the calls use it
	serve     func(p *core.Publisher, f *forwarded) // the same for one that is handed over

	// lostMeta is set if the server has started without the meta group's files, and was no standby: the
	// streams of a standby never replace others.
	lostMeta bool

	workers group.Group
	stop    chan struct{}

	obstacles atomic.Pointer[[]cluster.Obstacle] // for the next announcement

	elsewhere  rpc.StoredElsewhere
	held       atomic.Bool  // see holdsStreams
	opening    atomic.Bool  // held streams are not open yet: new copies wait
	caughtUp   atomic.Bool  // see healthPatience
	allListed  atomic.Bool  // all streams here were in the list, and neither has changed since
	draining   atomic.Bool  // in lame duck mode
	heldCalls  atomic.Int64 // calls that wait for a leader
	leaderSeen atomic.Int64 // when the list had a leader last, Unix nanoseconds
}

// What servers ask of each other.
const (
	callServe    = "serve"    // a call of the API: forwarded
	callDescribe = "describe" // about streams: describeQuestion
)

// startSharing joins the other servers, or begins to wait for them.
func (e *Engine) startSharing() error {
	if !e.sharesStreams() {
		return nil
	}
	sh := &sharing{engine: e, stop: make(chan struct{})}
	sh.streams.Warn, sh.work, sh.serve = e.log.Errorf, (*request).handle, e.serveForwarded
	sh.reconciler.Go, sh.reconciler.Reconcile = e.broker.Go, sh.reconcileStreams
	sh.subjects.NewThrottle = sh.newThrottle
	sh.peers = rpc.NewEndpoint(rpc.Options{Server: e.opts.ServerName, Broker: e.broker, System: e.system, Answer: sh.answerCall})
	sh.regroup, sh.repeater = sh.newRegroup(), &rpc.Repeater{Broker: e.broker, System: e.system, Stop: sh.stop}
	var err error
	sh.site, err = cluster.Open(cluster.Options{
		Server: e.opts.ServerName, System: e.system.Name(), Size: e.opts.ClusterSize, Count: e.opts.CountServers, Log: e.log, Place: sh.describePlace,
		Store:    file.Options{FS: e.opts.FS, Dir: path.Join(e.opts.Dir, "cluster"), Cipher: e.opts.Cipher, Key: e.opts.Key, PreviousKey: e.opts.PreviousKey, DiskFull: e.reserve.IsFull},
		Unsynced: !e.opts.SyncAlways,
		Send:     sh.peers.SendGroups,
		Tell:     func(m []byte) { sh.peers.Send(rpc.All, m) },
		Join:     sh.joinGroup,
		Left:     func() { sh.streams.Clear(); sh.subjects.Clear(); sh.allListed.Store(false) }, SetBack: e.opts.Restart,
		Led: func(st *cluster.State) { e.broker.Go("jetstream elected", func() { e.publishListElected(st) }) },
		Agreed: func(k meta.Key, s *meta.Stream) {
			sh.streams.Note(k, s)
			sh.indexSubjects(k)
			sh.allListed.Store(false)
			if !s.Deleted.IsZero() {
				sh.placer.Forget(k)
			}
			sh.reconciler.Add(k)
		},
	})
	if err != nil {
		return err
	}
	sh.list = &cluster.Registrar{Server: e.opts.ServerName, Site: sh.site, Streams: &sh.streams, Peers: sh.peers, Placer: &sh.placer, Handled: &sh.handled, Log: e.log, Blocks: sh.regroup.BlocksStream, Admit: e.admitListed}
	sh.placer.Recall(sh.site)
	sh.lostMeta = !sh.site.CameWithList() && e.standby.Former() == ""
	e.shared.Store(sh)
	sh.leaderSeen.Store(time.Now().UnixNano())
	if leader := e.standby.Former(); leader != "" || !sh.site.CameWithList() && !sh.site.State().Usable {
		sh.held.Store(true)
		sh.opening.Store(true)
		sh.workers.Go("jetstream held streams", func() { sh.serveHeldStreams(leader) })
	}
	if err := sh.peers.Open(sh.site.NoteMember, sh.elsewhere.NoteUse, sh.site); err != nil {
		return errors.Join(err, sh.site.Close())
	}
	e.broker.SetStreams(&sh.subjects)
	return nil
}

// leaveServers hands over the list and leaves the others. No calls are sent afterwards.
func (sh *sharing) leaveServers() {
	sh.engine.broker.SetStreams(nil)
	sh.reconciler.Stop()
	if err := sh.site.Close(); err != nil {
		sh.engine.log.Errorf("JetStream: close the list of streams: %v", err)
	}
	close(sh.stop)
	sh.peers.Close()
	sh.workers.Wait()
}

// describePlace returns what others need to know for placing streams here.
func (sh *sharing) describePlace() cluster.Place {
	e := sh.engine
	st, c := e.stats(), e.Capacity()
	p := cluster.Place{Cluster: e.opts.ClusterName, Tags: c.Tags, UniqueTag: e.opts.UniqueTag, Draining: sh.draining.Load(), DiskFull: e.reserve.IsFull()}
	p.Memory = c.MaxMemory - int64(max(st.ReservedMemory, st.Memory))
	p.File = c.MaxStore - int64(max(st.ReservedStorage, st.Storage))
	for _, t := range e.tenantList() {
		p.Streams += len(t.listUnsorted())
	}
	p.Full = e.opts.Limits.MaxHAAssets > 0 && st.HAAssets > e.opts.Limits.MaxHAAssets
	p.Led, p.Waiting = sh.copies.CountLed(), sh.regroup.CountWaiting()
	if list := sh.obstacles.Load(); list != nil {
		p.Obstacles = *list
	}
	return p
}

// answerCall handles another server's call.
func (sh *sharing) answerCall(p *core.Publisher, c *rpc.Request) (any, *api.Error) {
	switch c.What {
	case callServe:
		return answerWith(c, func(f *forwarded) (any, *api.Error) {
			sh.engine.serveForwarded(p, f)
			return nil, nil
		})
	case cluster.CallList, cluster.CallUnlist:
		return nil, sh.list.Answer(c)
	case callDescribe:
		return answerWith(c, func(q *describeQuestion) (any, *api.Error) { return sh.describeStreams(q), nil })
	case rpc.CallUsage:
		return answerWith(c, func(account *string) (any, *api.Error) { return sh.usage(*account), nil })
	case callOrphans:
		return answerWith(c, func(q *orphanQuestion) (any, *api.Error) { return sh.reportOrphans(q) })
	case callBacklog:
		return answerWith(c, sh.reportBacklog)
	case callReached:
		return answerWith(c, sh.reportPosition)
	case callCreated:
		return answerWith(c, sh.reportCreated)
	case callRead:
		return answerWith(c, func(f *forwardedRead) (any, *api.Error) {
			sh.serveForwardedRead(p, f)
			return nil, nil
		})
	case migrate.RegroupMethod:
		return sh.regroup.Answer(c)
	case replica.CallMessage:
		return sh.copies.AnswerPeer(c)
	}
	return nil, api.ErrBadRequest
}

// answerWith decodes the body of a call and passes it to answer.
func answerWith[Q, A any](c *rpc.Request, answer func(q *Q) (A, *api.Error)) (any, *api.Error) {
	q := new(Q)
	if err := c.Read(q); err != nil {
		return nil, err
	}
	return answer(q)
}

// enlist records in the list that a stream is here, with a configuration. It is refused if another
// stream has the same name or a subject in common. A standalone server has no list.
func (t *tenant) enlist(s *stream.Stream, c *api.StreamConfig) *api.Error {
	sh := t.engine.shared.Load()
	if sh == nil {
		return nil
	}
	entry, offered := meta.Stream{ID: identity(s), Members: []string{t.engine.opts.ServerName}, Created: s.Created}, true
	if l := sh.streams.Live(t.name, s.Name); l != nil && l.ID == entry.ID {
		entry, offered = *l.Stream, false
	} else if m := t.member(s); m != nil { // the list has been replaced
		entry.Group, entry.Identity = m.Group(), s.Messages.(*file.Store).Identity()
		for _, c := range m.Copies() {
			entry.Members = append(entry.Members, c.Server)
		}
		slices.Sort(entry.Members) // each copy offers the same
		entry.Members = slices.Compact(entry.Members)
	}
	return sh.list.Enlist(t.name, &entry, c, offered)
}

// upkeepInterval is how often a server does its periodic work for the cluster.
const upkeepInterval = time.Second

// startUpkeep starts the background work, once the streams on disk are open.
func (sh *sharing) startUpkeep() {
	sh.reconciler.Start()
	sh.workers.Go("jetstream cluster upkeep", sh.upkeep)
	sh.engine.broker.Go("jetstream offers", func() { group.Every(upkeepInterval, sh.stop, sh.offerStreams) })
	sh.workers.Go("jetstream reassign", func() { group.Every(upkeepInterval, sh.stop, sh.list.Maintain) })
	sh.engine.broker.Go("jetstream orphans", func() { group.Every(upkeepInterval, sh.stop, sh.recoverOrphans) })
}

// upkeep does the periodic work for all accounts, so it must not wait for one of them, or for another server.
func (sh *sharing) upkeep() {
	wasCurrent := false
	group.Every(upkeepInterval, sh.stop, func() {
		stored := make(map[string]rpc.Stored)
		for _, t := range sh.engine.tenantList() {
			t.used.Report(stored, t.name, t.accounting().Tiers)
		}
		sh.elsewhere.Publish(sh.peers, stored, sh.site.State().Others(sh.engine.opts.ServerName))
		sh.obstacles.Store(new(sh.listObstacles()))
		sh.engine.listProblems() // notes when there was a leader
		for _, m := range sh.copies.All() {
			sh.maintainCopy(m)
		}
		if sh.draining.Load() {
			sh.handOverAll() // an election may have chosen it again
		}
		current := sh.isMetaCurrent()
		if current && !wasCurrent {
			sh.retryPending()
		}
		wasCurrent = current
		if current && !sh.caughtUp.Load() && !sh.opening.Load() && sh.reconciler.IsSettled() { // only here are all copies known to be open
			sh.caughtUp.Store(!slices.ContainsFunc(sh.copies.All(), func(m *replica.Member) bool { return m.IsBehind(0) }))
		}
		sh.placer.Remember(sh.site)
	})
}

// offerStreams offers the streams of this server that the meta group lacks.
func (sh *sharing) offerStreams() {
	if st := sh.site.State(); st.Usable && st.Leader != "" && !sh.allListed.Swap(true) {
		sh.engine.eachStream(sh.offerStream)
	}
}

// offerStream adds a stream to the list if it is missing there. If the list refuses it, the stream
// is taken offline.
func (sh *sharing) offerStream(s *stream.Stream) {
	account := s.Env.Account.Name()
	t := sh.engine.tenant(account)
	if l := sh.streams.Get(account, s.Name); t == nil || l != nil && l.ID == identity(s) && (l.Settings == nil || l.Group != "" || slices.Contains(l.Members, sh.engine.opts.ServerName)) {
		if t != nil && l.Settings == nil {
			sh.allListed.Store(false)
			sh.reconciler.Retry(meta.Key{Account: account, Stream: s.Name}) // the account was not in use before
		}
		return
	}
	sh.allListed.Store(false)
	// A copy without a leader speaks for its stream too: the others may have lost their disks. [JC-95]
	if !t.leads(s) && (t.listing(s.Name) != nil || !t.member(s).LacksLeader(cluster.ElectionTimeout)) {
		return
	}
	t.change.Lock()
	defer t.change.Unlock()
	if t.stream(s.Name) != s {
		return
	}
	err := t.enlist(s, s.Config())
	if err == nil || !err.IsTaken() {
		return // it is listed, or will be offered again
	}
	t.takeOffline(s.Name, errors.Join(errTaken, t.closeStream(s)))
}

// renewInMemory recreates, empty, a memory stream that was lost when this server stopped: its name
// would stay taken otherwise. A stream with interest retention is deleted instead, since its consumers
// are lost too and what is published without them would be dropped. change is held.
func (t *tenant) renewInMemory(l *meta.Listing) error {
	err := t.engine.shared.Load().list.Unlist(t.name, l.Settings.Name, l.ID, "")
	if err == nil && l.Settings.Retention != api.InterestRetention {
		_, err = t.addStream(l.Settings, nil)
	}
	if err != nil {
		return err
	}
	return nil // not a nil *api.Error
}

// findConflict returns why a stream of this server must not be served beside those that are in the
// list, nil if it may.
func (t *tenant) findConflict(s *stream.Stream) error {
	sh := t.engine.shared.Load()
	if sh == nil || sh.succeeds(t.name, s) {
		return nil
	}
	if l := sh.streams.Live(t.name, s.Name); l != nil && (l.ID != identity(s) || !slices.Contains(l.Members, t.engine.opts.ServerName)) {
		return errTaken
	} else if l == nil && sh.streams.Overlaps(t.name, s.Config()) {
		return errTaken
	}
	return nil
}

var errTaken = errors.New("another server of this system has a stream with the same name, or with a subject in common: move this one's directory away, or delete the other stream, and restart this server")

// sharesStreams reports whether this server has streams together with others.
func (e *Engine) sharesStreams() bool { return e.opts.ClusterSize > 0 || e.opts.CountServers != nil }

// listUnlisted adds a stream to the list before it is served, if the list is in use and lacks it.
// So of several servers that have taken over copies of one stream, only one serves it.
func (t *tenant) listUnlisted(s *stream.Stream) error {
	sh := t.engine.shared.Load()
	if sh == nil || t.listing(s.Name) != nil && !sh.succeeds(t.name, s) {
		return nil
	}
	if _, known := sh.list.Leader(); !known {
		return nil // it is offered later
	}
	if err := t.enlist(s, s.Config()); err != nil && err.IsTaken() {
		return errTaken
	}
	return nil
}

// holdsStreams reports whether this server holds its streams back. A former standby may have
// streams with the same names as the server it stood by for, whose streams win: it waits for them.
func (sh *sharing) holdsStreams() bool { return sh.held.Load() }

// serveHeldStreams serves the streams that were held back, once there is a list and it has the
// streams of the former leader, if there was one.
func (sh *sharing) serveHeldStreams(leader string) {
	e := sh.engine
	if !sh.site.AwaitList(leader, sh.stop) {
		return
	}
	e.standby.Forget()
	sh.held.Store(false)
	for _, t := range e.tenantList() {
		t.change.Lock()
		t.recoverStreams()
		t.change.Unlock()
		t.resumeOrigins()
	}
	sh.opening.Store(false)
	for k := range sh.streams.All() {
		sh.reconciler.Add(k)
	}
	sh.retryPending()
}

// closeStream ends a stream and leaves all of it on disk.
func (t *tenant) closeStream(s *stream.Stream) error {
	t.stopStream(s)
	return s.Messages.Close()
}

// stopStream ends a stream and leaves its store open.
func (t *tenant) stopStream(s *stream.Stream) {
	t.leaveGroup(s, false)
	s.StopOrigins()
	s.StopServing()
	s.EndPulls()
	s.Stop()
	for _, c := range s.SortedConsumers() {
		c.Close() // other servers would go on sending pulls here
	}
	s.ReturnQuota()
	t.mu.Lock()
	delete(t.streams, s.Name)
	t.mu.Unlock()
}
