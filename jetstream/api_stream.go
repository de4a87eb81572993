package jetstream

import (
	"cmp"
	"errors"
	"math"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// streamValidationEnv returns the limits and other settings against which a stream configuration is validated.
func (acc *account) streamValidationEnv(replicas int) *api.StreamEnv {
	account, _ := acc.limitsOf(replicas)
	limit := acc.engine.opts.Limits.Duplicates
	return &api.StreamEnv{
		Account: account, MaxDuplicate: limit, MaxPayload: acc.engine.opts.MaxPayload, MaxSubject: acc.engine.broker.MaxSubjectLen(),
		Origin: acc.findStreamConfig,
	}
}

// createStream handles STREAM.CREATE. [J-11]
func createStream(r *request, resp *api.StreamCreateResponse) *api.Error {
	var q api.StreamRequest
	if err := r.decode(&q); err != nil {
		return err
	}
	switch t := r.tokens[2]; {
	case q.Name != t:
		return api.ErrStreamMismatch
	case api.HasPathSeparator(t):
		return api.ErrStreamNameContainsPathSeparators
	}
	acc := r.account
	if q.Sealed {
		return api.ErrStreamInvalidConfig.With("stream configuration for create can not be sealed")
	}
	if q.MirrorDirect && q.Mirror == nil {
		return api.ErrStreamInvalidConfig.With("stream has no mirror but does have mirror direct")
	}
	if done, err := r.placeStreamAndForward(&q.StreamConfig); done {
		return err
	}
	if err := r.engine.awaitMetaCatchUp(); err != nil {
		return err
	}
	s, made, err := acc.findOrAddStream(&q, r.Servers, r.precondition())
	if made && err != nil && errors.Is(err, api.ErrStreamNameExist) {
		return r.forwardToAssignedStream(&q.StreamConfig)
	}
	if err != nil {
		return err
	}
	if r.target = s; made {
		// Publish the advisory only after the response has been filled in. The new stream may itself store the
		// advisory, and the response would then count that message.
		defer r.publishStreamAdvisory(q.Name, "CREATED", "create")
	}
	// Wait without holding changeMu. The other servers need their own changeMu to create a replica, and they may be
	// creating streams too, so two servers could otherwise wait for each other.
	if rep := acc.replica(s); rep != nil {
		if err := acc.awaitFirstLeader(rep); err != nil {
			return err
		}
	}
	acc.awaitMirrorKnownToOrigin(s.Config())
	resp.DidCreate = true
	r.attachWritePosition(s)
	if r.engine.clustered() {
		resp.Cluster = acc.clusterInfo(s)
	}
	// Include the sources, because clients compare the sources in the response with those in their request.
	s.DescribeSources(&resp.StreamInfo)
	return s.Describe(&resp.StreamInfo, nil, nil)
}

// findOrAddStream returns the stream that a request describes, and whether it had to be created.
func (acc *account) findOrAddStream(q *api.StreamRequest, servers []string, pre meta.AssignPrecondition) (s *stream.Stream, made bool, err *api.Error) {
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	if s = acc.stream(q.Name); s == nil {
		if why := acc.offlineReason(q.Name); why != "" {
			return nil, false, api.ErrStreamOfflineReason.With(why)
		}
		if acc.unconfirmedStream(q.Name) != nil {
			return nil, false, api.ErrClusterNotAvail
		}
		if acc.restoring[q.Name] != nil {
			return nil, false, api.ErrStreamNameExist
		}
		err = acc.checkCanAddStream(&q.StreamConfig, q.Pedantic)
	} else {
		err = q.Prepare(acc.streamValidationEnv(q.Replicas), q.Pedantic)
	}
	if err != nil {
		return nil, false, err
	}
	if q.Replicas > 1 && !acc.engine.clustered() {
		return nil, false, api.ErrStreamReplicasNotSupported
	}
	q.Stamp()
	// A new replicated stream needs a list of servers. None were chosen if the stream still existed when the request was
	// routed, and has been deleted since. The client must then retry.
	if s == nil && q.Replicas > 1 && len(servers) == 0 {
		return nil, false, api.ErrClusterNotAvail
	}
	if s == nil {
		s, err = acc.addStream(&q.StreamConfig, servers, pre)
		return s, true, err
	}
	if !s.Config().Equal(&q.StreamConfig) {
		return nil, false, api.ErrStreamNameExist
	}
	return s, false, nil
}

// checkCanAddStream fills in the configuration defaults for a stream that is being created or restored. It returns an
// error if the configuration is invalid, or if the stream would exceed a limit of the account or the server.
func (acc *account) checkCanAddStream(c *api.StreamConfig, pedantic bool) *api.Error {
	if err := cmp.Or(acc.checkAccountLimits(c), acc.checkServerReservation(c, &api.StreamConfig{})); err != nil {
		return err
	}
	return c.Prepare(acc.streamValidationEnv(c.Replicas), pedantic)
}

// checkAccountLimitsOnMetaLeader repeats the check of checkAccountLimits on the meta leader, which assigns one stream
// at a time. The repetition is needed because servers that create streams concurrently do not see each other's new
// streams.
func (e *Engine) checkAccountLimitsOnMetaLeader(account string, c *api.StreamConfig) *api.Error {
	if acc := e.account(account); acc != nil {
		return acc.checkAccountLimits(c)
	}
	return nil
}

// checkAccountLimits returns an error if one more stream would exceed the account's limits. It skips the check if the
// stream's name is already assigned, for example by an earlier attempt of the same request. Such an assignment already
// counts against the limits.
func (acc *account) checkAccountLimits(c *api.StreamConfig) *api.Error {
	if acc.assignment(c.Name).IsLive() {
		return nil
	}
	l, streams, err := acc.tierLimits(c.Replicas)
	if err != nil {
		return err
	}
	if l.MaxStreams > 0 && streams >= l.MaxStreams {
		return api.ErrMaximumStreamsLimit
	}
	if l.MaxConsumers > 0 && c.MaxConsumers > l.MaxConsumers {
		return api.ErrMaximumConsumersLimit
	}
	// A limit of zero bytes must also reject a stream without max_bytes, so check it as if it reserved one byte.
	if l.Bytes(c.Storage) == 0 && c.MaxBytes <= 0 {
		one := *c
		one.MaxBytes = 1
		c = &one
	}
	return acc.checkAccountReservation(c, &api.StreamConfig{})
}

// checkStorageReservation returns an error if changing a stream's configuration from old to c would reserve more bytes
// than the account or the server allows.
func (acc *account) checkStorageReservation(c, old *api.StreamConfig) *api.Error {
	return cmp.Or(acc.checkAccountReservation(c, old), acc.checkServerReservation(c, old))
}

// checkAccountReservation returns an error if changing a stream's configuration from old to c would reserve more bytes
// than the account allows. With tiered limits, the stream's max_bytes counts once; otherwise it counts once per
// replica. [JC-60] [JC-65]
func (acc *account) checkAccountReservation(c, old *api.StreamConfig) *api.Error {
	here := max(c.MaxBytes, 0) - max(old.MaxBytes, 0)
	by := acc.accountingRules()
	more := by.Reserved(c) - by.Reserved(old)
	l, streams, err := acc.tierLimits(c.Replicas)
	// A stream that moves to another tier counts as a new stream in that tier.
	if old.Name != "" && !by.Together(c, old) && err == nil {
		if more = by.Reserved(c); l.MaxStreams > 0 && streams >= l.MaxStreams {
			return api.ErrMaximumStreamsLimit
		}
	}
	if here <= 0 && more <= 0 || err != nil {
		return err
	}
	limit, kind := l.Bytes(c.Storage), cmp.Or(c.Storage, api.FileStorage)
	if limit < 0 {
		return nil
	}
	acc.eachStreamConfig(func(other *api.StreamConfig) bool {
		if other.Storage == kind && by.Together(c, other) {
			more = saturatingAdd(more, by.Reserved(other))
		}
		return true
	})
	if more > limit {
		return errNoSpace(kind)
	}
	return nil
}

// checkServerReservation returns an error if changing a stream's configuration from old to c would reserve more bytes
// than the server allows.
func (acc *account) checkServerReservation(c, old *api.StreamConfig) *api.Error {
	here := max(c.MaxBytes, 0) - max(old.MaxBytes, 0)
	kind, limit := api.FileStorage, acc.engine.Capacity().MaxStore
	if c.Storage == api.MemoryStorage {
		kind, limit = api.MemoryStorage, acc.engine.Capacity().MaxMemory
	}
	if here <= 0 || limit <= 0 {
		return nil
	}
	for _, other := range acc.engine.accountList() {
		here = saturatingAdd(here, other.localReservedBytes(kind))
	}
	if here > limit {
		return errNoSpace(kind)
	}
	return nil
}

// saturatingAdd returns a+b, or math.MaxInt64 if the sum overflows. b must not be negative.
func saturatingAdd(a, b int64) int64 { return min(a, math.MaxInt64-b) + b }

// errNoSpace returns the error for a reservation that does not fit.
func errNoSpace(kind api.Storage) *api.Error {
	if kind == api.MemoryStorage {
		return api.ErrMemoryResourcesExceeded
	}
	return api.ErrStorageResourcesExceeded
}

// overlapsOtherStream reports whether another stream's subjects overlap those of c.
func (acc *account) overlapsOtherStream(c *api.StreamConfig) (yes bool) {
	acc.eachStreamConfig(func(other *api.StreamConfig) bool {
		yes = other.Name != c.Name && other.Overlap(c)
		return !yes
	})
	return yes
}

// addStream creates a stream on disk and then serves it. In a cluster, the servers argument lists the servers that get
// a replica, and the meta leader checks the precondition pre. [J-63]
func (acc *account) addStream(c *api.StreamConfig, servers []string, pre meta.AssignPrecondition) (*stream.Stream, *api.Error) {
	if acc.overlapsOtherStream(c) {
		return nil, api.ErrStreamSubjectOverlap
	}
	s, err := acc.newStream(c)
	if err != nil {
		return nil, api.ErrStreamCreate.With(err)
	}
	s.Replicated = c.Replicas > 1
	if err = s.SaveConfig(c); err == nil {
		err = s.Open(c)
	}
	if err != nil {
		return nil, api.ErrStreamCreate.With(errors.Join(err, acc.discardStream(s)))
	}
	if c.Replicas > 1 {
		return s, acc.createReplicatedStream(s, c, servers, pre)
	}
	if err := acc.assignNewStream(s, c, nil, pre); err != nil {
		if lost := errors.Join(s.Messages.Close(), acc.discardStream(s)); lost != nil {
			acc.engine.log.Warnf("JetStream stream '%s > %s': clean up after a failed create: %v", acc.name, s.Name, lost)
		}
		return nil, err
	}
	s.Start()
	if err := s.Serve(); err != nil {
		return nil, api.ErrStreamCreate.With(err)
	}
	acc.registerStream(s)
	s.StartSources()
	return s, nil
}

// assignNewStream records a newly created or restored stream in the meta group, whose leader checks the account's limits
// again. If more than one server is given, the stream is then scaled up to those servers.
func (acc *account) assignNewStream(s *stream.Stream, c *api.StreamConfig, servers []string, pre meta.AssignPrecondition) *api.Error {
	if !acc.engine.clustered() {
		return nil
	}
	here := &meta.Assignment{Record: &meta.Record{ID: streamID(s), Members: []string{acc.engine.opts.ServerName}, Created: s.Created}}
	here.AssignPrecondition = pre
	from := &meta.PreviousPlacement{Members: here.Members, Placement: c.Placement}
	if len(servers) <= 1 {
		servers, from = here.Members, nil
	}
	err := acc.assignToServers(s, here, c, servers, from)
	// If the meta group was unavailable, record the create as abandoned, so that the reconciler deletes any assignment
	// for it. Skip this when recreating a lost memory stream: the next attempt still needs the assignment.
	if pre.Recreates == "" {
		acc.recordAbandonedCreate(s, err)
	}
	return err
}

// updateStream handles STREAM.UPDATE. Like nats-server, it validates the configuration before it checks that the
// stream names in the subject and in the body match. [J-12]
func updateStream(r *request, resp *api.StreamCreateResponse) *api.Error {
	var q api.StreamRequest
	if err := r.decode(&q); err != nil {
		return err
	}
	if err := r.engine.awaitMetaCatchUp(); err != nil {
		return err
	}
	acc := r.account
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	if err := q.Prepare(acc.streamValidationEnv(q.Replicas), q.Pedantic); err != nil {
		return err
	}
	if q.Name != r.tokens[2] {
		return api.ErrStreamMismatch
	}
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	id := r.idFor(s)
	if s.WasExecuted(id) {
		r.responded = true
		return nil
	}
	// The update itself may close the stream, to move it from memory to disk (see applyChangeMovingToDiskIfNeeded). A request is
	// normally retried if its target stream was closed. Clear r.target to prevent that retry. This is safe because
	// nothing else can close the stream while changeMu is held.
	r.target = nil
	if err := acc.applyChangeMovingToDiskIfNeeded(&s, func() *api.Error { return acc.replaceStreamConfig(s, &q.StreamConfig, id) }); err != nil {
		if err == errNotExecuted {
			r.target = s // for passToNextLeader
		}
		return err
	}
	// Lowering a limit removes messages, so the client's later direct gets must see the effect of this update.
	r.attachWritePosition(s)
	err = s.Describe(&resp.StreamInfo, nil, nil)
	r.publishStreamAdvisory(s.Name, "UPDATED", "modify")
	s.DescribeSources(&resp.StreamInfo)
	resp.Domain = r.engine.opts.Domain
	if r.engine.clustered() {
		resp.Cluster = acc.clusterInfo(s)
	}
	return err
}

// replaceStreamConfig replaces the configuration of a stream, for the request with the given ID.
func (acc *account) replaceStreamConfig(s *stream.Stream, next *api.StreamConfig, id stream.RequestID) *api.Error {
	old := s.Config()
	if next.Replicas > 1 && !acc.engine.clustered() {
		return api.ErrStreamReplicasNotSupported
	}
	if err := api.CheckUpdate(old, next); err != nil {
		return err
	}
	next.FirstSeq = cmp.Or(next.FirstSeq, old.FirstSeq)
	if next.Sealed {
		next.Seal()
	}
	next.Stamp()
	if acc.overlapsOtherStream(next) {
		return api.ErrStreamSubjectOverlap
	}
	if err := acc.checkStorageReservation(next, old); err != nil {
		return err
	}
	if l, _ := acc.limitsOf(next.Replicas); l.MaxConsumers > 0 && next.MaxConsumers > l.MaxConsumers {
		return api.ErrMaximumConsumersLimit
	}
	if err := acc.assignUpdatedStream(s, next); err != nil {
		return err
	}
	err := s.ScheduleRemovedSourceCleanup(next)
	// A replicated stream saves its configuration later, when the change is committed.
	if err == nil && acc.replica(s) == nil {
		err = s.SaveConfig(next)
	}
	if err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	var failed *api.Error
	reconfigure := func() {
		if s.WasExecuted(id) { // another server has led the stream since updateStream checked
			old, failed = s.Config(), api.ErrClusterNotAvail
			return
		}
		s.RecordExecuted(id)
		failed = s.Reconfigure(next)
	}
	if err := s.Call(reconfigure); err != nil {
		return errorOfCall(api.ErrStreamUpdate, err)
	}
	if failed != nil {
		if err := acc.assignStream(s, old); err != nil {
			acc.engine.log.Warnf("JetStream stream '%s > %s' differs from its assignment: %v", acc.name, s.Name, err)
		}
		if acc.replica(s) == nil {
			if err := s.SaveConfig(old); err != nil {
				return api.ErrStreamUpdate.With(err)
			}
		}
		return failed
	}
	// A replicated stream drops its subscriptions during an election. To avoid a race with an election, resubscribe on
	// the stream's goroutine.
	if acc.replica(s) == nil {
		err = s.Resubscribe()
	} else if gone := s.Inspect(func() { err = s.Resubscribe() }); gone != nil {
		err = gone
	}
	if err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	s.StartSources()
	return nil
}

// deleteStream handles STREAM.DELETE. [J-14] [J-48]
func deleteStream(r *request, resp *api.SuccessResponse) *api.Error {
	if !api.Empty(r.payload) {
		return api.ErrNotEmptyRequest
	}
	if done, err := r.deleteUnreachableStream(r.tokens[2]); done {
		resp.Success = err == nil
		return err
	}
	acc := r.account
	// Wait for the lock, because a stream is briefly closed while its Raft group is bootstrapped or dissolved.
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	if err := acc.unassignStream(s, r.reply); err != nil {
		return err
	}
	if err := acc.removeStream(s); err != nil {
		return api.ErrStreamDelete.With(err)
	}
	acc.awaitMirrorKnownToOrigin(s.Config())
	r.attachDeletionPosition(s.Name, s.Created)
	r.publishStreamAdvisory(s.Name, "DELETED", "delete")
	resp.Success = true
	return nil
}

// removeStream stops a stream and deletes its consumers and files.
func (acc *account) removeStream(s *stream.Stream) error {
	if rep := acc.replica(s); rep == nil || rep.Leadership().Leads {
		s.StopSources()
		s.StopServing()
		deleteConsumers := func() error { return s.Call(s.DeleteConsumers) }
		if rep != nil {
			deleteConsumers = s.DeleteReplicatedConsumers
		}
		if err := deleteConsumers(); errors.Is(err, stream.ErrStreamGone) {
			// Only ErrStreamGone is returned. Other errors come from the disk and do not matter, because the files are
			// removed anyway.
			return err
		}
	}
	acc.leaveGroup(s, true)
	s.StopServing()
	s.Stop()
	s.ReleaseStorageUsage()
	acc.mu.Lock()
	delete(acc.streams, s.Name)
	acc.mu.Unlock()
	if s.Dir == "" {
		return s.Messages.Close()
	}
	if err := s.Messages.Close(); err != nil {
		acc.engine.log.Warnf("JetStream close '%s > %s': %v", acc.name, s.Name, err)
	}
	return acc.discardStream(s)
}

// purgeStream handles STREAM.PURGE. [J-14] [jetstream-api.md 6.3]
func purgeStream(r *request, resp *api.PurgeResponse) *api.Error {
	var q api.PurgeRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	if q.Seq > 0 && q.Keep > 0 {
		return api.ErrBadRequest
	}
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	switch c := s.Config(); {
	case c.Sealed:
		return api.ErrStreamSealed
	case c.DenyPurge:
		return api.ErrStreamPurgeFailed.With("stream purge not permitted")
	case q.Seq > api.MaxSeq, q.Filter != "" && !subject.Valid(q.Filter):
		return api.ErrBadRequest
	}
	var purged uint64
	var failed error
	purge := func() { purged, failed = s.Purge(store.Purge{Filter: q.Filter, Seq: q.Seq, Keep: q.Keep}) }
	if err := r.callOnce(s, api.ErrStreamPurgeFailed, purge); err != nil {
		return err
	}
	if failed != nil {
		return api.ErrStreamPurgeFailed.With(failed)
	}
	r.attachWritePosition(s)
	resp.Success, resp.Purged = true, purged
	return nil
}
