package jetstream

import (
	"cmp"
	"errors"
	"math"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// streamValidationEnv returns the limits and other settings against which a stream configuration is validated.
func (acc *account) streamValidationEnv(replicas int) *api.StreamEnv {
	account, _ := acc.limitsOf(replicas)
	limit := acc.engine.limits.Load().Duplicates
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
	if err := r.awaitMetaCatchUp(); err != nil {
		return err
	}
	s, made, err := r.findOrAddStream(&q)
	if made && err != nil && errors.Is(err, api.ErrStreamNameExist) {
		return r.forwardToAssignedStream(&q.StreamConfig)
	}
	if err != nil {
		return err
	}
	r.target = s
	if made {
		// Publish the advisory only after the response has been filled in. The new stream may itself store the
		// advisory, and the response would then count that message.
		defer r.publishStreamAdvisory(q.Name, "CREATED", "create")
	}
	if rep := acc.replica(s); rep != nil {
		if err := acc.catalog.AwaitFirstLeader(rep); err != nil {
			return err
		}
	}
	acc.awaitMirrorKnownToOrigin(s.Config())
	resp.DidCreate = true
	r.attachConfigPosition(s)
	if r.engine.clustered() {
		resp.Cluster = acc.clusterInfo(s)
	}
	// Include the sources, because clients compare the sources in the response with those in their request.
	s.DescribeSources(&resp.StreamInfo)
	if s.Describe(&resp.StreamInfo, nil, nil) != nil {
		return api.ErrClusterNotAvail // the stream has been closed or deleted since
	}
	return nil
}

// findOrAddStream returns the stream that a request describes, and whether it had to be created.
func (r *request) findOrAddStream(q *api.StreamRequest) (s *stream.Stream, made bool, err *api.Error) {
	acc := r.account
	ch := acc.catalog.Begin(q.Name)
	defer ch.End()
	s = ch.Stream()
	if s == nil {
		if why := acc.offlineReason(q.Name); why != "" {
			return nil, false, api.ErrStreamOfflineReason.With(why)
		}
		if ch.IsAboutToOpen() {
			return nil, false, api.ErrClusterNotAvail
		}
		if ch.IsRestoring() {
			return nil, false, api.ErrStreamNameExist
		}
		err = acc.checkCanAddStream(&q.StreamConfig, q.Pedantic)
	} else if a := acc.assignment(q.Name); a != nil && a.ShowsStreamDeleted(s.ID) {
		err = api.ErrClusterNotAvail // the reconciler is about to remove s
	} else if r.mayHaveMissedDeletion() {
		err = api.ErrClusterNotAvail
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
	// A new replicated stream needs a list of servers. None were chosen if the stream still existed when the request
	// was routed, and has been deleted since. The client must then retry.
	if s == nil && q.Replicas > 1 && len(r.Servers) == 0 {
		return nil, false, api.ErrClusterNotAvail
	}
	if s == nil {
		// The meta leader would refuse the stream. But after a crash, its directory would be taken for an unfinished
		// create.
		if r.isAttemptOutdated() {
			return nil, false, errNotExecuted
		}
		if acc.catalog.OverlapsOtherStream(&q.StreamConfig) {
			return nil, false, api.ErrStreamSubjectOverlap
		}
		if err := acc.reserveOnServer(ch, &q.StreamConfig, &api.StreamConfig{}); err != nil {
			return nil, false, err
		}
		s, err = ch.Create(&q.StreamConfig, r.Servers, r.precondition())
		return s, true, err
	}
	switch a := acc.assignment(q.Name); {
	case s.Config().Equal(&q.StreamConfig):
		return s, false, nil
	case r.isAttemptOutdated():
		return nil, false, errNotExecuted
	case s.Replicated && !a.Mentions(s.ID): // this server has not applied the assignment yet, so the stream is forming
		return nil, false, api.ErrClusterNotAvail
	default:
		return nil, false, errNameInUse(a)
	}
}

// errNameInUse returns the error for a create request that differs from the stream of its name. a is that stream's
// assignment, or nil. A forming stream may yet be withdrawn, so the request must be tried again. [JC-21]
func errNameInUse(a *meta.Assignment) *api.Error {
	if a.IsLive() && a.Forming {
		return api.ErrClusterNotAvail
	}
	return api.ErrStreamNameExist
}

// checkCanAddStream fills in the configuration defaults for a stream that is being created or restored. It returns an
// error if the configuration is invalid, or if the stream would exceed a limit of the account or the server.
func (acc *account) checkCanAddStream(c *api.StreamConfig, pedantic bool) *api.Error {
	if err := cmp.Or(acc.checkAccountLimits(c), acc.checkServerReservation(c, &api.StreamConfig{})); err != nil {
		return err
	}
	if !acc.assignment(c.Name).IsLive() && acc.engine.broker.LacksMemoryFor("streams", true) {
		return api.ErrInsufficientResources
	}
	return c.Prepare(acc.streamValidationEnv(c.Replicas), pedantic)
}

// checkAccountLimitsOnMetaLeader repeats the check of a new or updated stream on the meta leader, which assigns one
// stream at a time. Concurrent changes of different streams do not see each other before that.
func (e *Engine) checkAccountLimitsOnMetaLeader(account string, c *api.StreamConfig) *api.Error {
	acc := e.account(account)
	if acc == nil {
		return nil
	}
	if a := acc.assignment(c.Name); a.IsLive() {
		return acc.checkAccountReservation(c, a.StreamConfig)
	}
	return acc.checkAccountLimits(c)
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
	return acc.checkAccountReservation(c, &api.StreamConfig{})
}

// reserveOnServer is like checkServerReservation, but also reserves the bytes until the change ends. Changes of other
// streams run concurrently, and could otherwise be granted the same bytes.
func (acc *account) reserveOnServer(ch *catalog.Change, c, old *api.StreamConfig) *api.Error {
	acc.engine.reservationMu.Lock()
	defer acc.engine.reservationMu.Unlock()
	err := acc.checkServerReservation(c, old)
	if err == nil {
		ch.Reserve(c)
	}
	return err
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
		more = by.Reserved(c)
		if l.MaxStreams > 0 && streams >= l.MaxStreams {
			return api.ErrMaximumStreamsLimit
		}
	}
	if err != nil {
		return err
	}
	limit, kind := l.Bytes(c.Storage), cmp.Or(c.Storage, api.FileStorage)
	// A limit of zero bytes must also keep out a stream without max_bytes.
	if limit == 0 && (old.Name == "" || !by.Together(c, old)) {
		return errNoSpace(kind)
	}
	if limit < 0 || (here <= 0 && more <= 0) {
		return nil
	}
	acc.catalog.EachConfig(func(other *api.StreamConfig) bool {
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
	kind := cmp.Or(c.Storage, api.FileStorage)
	// A stream that is assigned already exists, even if this server has yet to open it.
	if err := acc.engine.checkStorageEnabled(kind); err != nil && old.Name == "" && !acc.assignment(c.Name).IsLive() {
		return err
	}
	limit := acc.engine.reservationLimit(kind)
	if here <= 0 || limit <= 0 {
		return nil
	}
	if saturatingAdd(here, acc.engine.catalogs.ReservedBytes(kind)) > limit {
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

// updateStream handles STREAM.UPDATE. Like nats-server, it validates the configuration before it checks that the
// stream names in the subject and in the body match. [J-12]
func updateStream(r *request, resp *api.StreamCreateResponse) *api.Error {
	var q api.StreamRequest
	if err := r.decode(&q); err != nil {
		return err
	}
	if err := r.awaitMetaCatchUp(); err != nil {
		return err
	}
	acc := r.account
	ch := acc.catalog.Begin(r.tokens[2])
	defer ch.End()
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
	keepsLimits := layout.LimitsOf(s.Config()) == layout.LimitsOf(&q.StreamConfig) && s.Config().Retention == q.Retention
	if err := r.replaceStreamConfig(ch, &q.StreamConfig); err != nil || r.responded {
		return err
	}
	// Describe waits for the removals that a lowered limit has begun. The client's later direct gets must see them too.
	err = s.Describe(&resp.StreamInfo, nil, nil)
	if keepsLimits {
		r.attachConfigPosition(s)
	} else {
		r.attachWritePosition(s)
	}
	r.publishStreamAdvisory(s.Name, "UPDATED", "modify")
	s.DescribeSources(&resp.StreamInfo)
	resp.Domain = r.engine.opts.Domain
	if r.engine.clustered() {
		resp.Cluster = acc.clusterInfo(s)
	}
	return err
}

// replaceStreamConfig replaces the configuration of a stream.
func (r *request) replaceStreamConfig(ch *catalog.Change, next *api.StreamConfig) *api.Error {
	acc, old := r.account, ch.Stream().Config()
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
	if acc.catalog.OverlapsOtherStream(next) {
		return api.ErrStreamSubjectOverlap
	}
	if err := cmp.Or(acc.checkAccountReservation(next, old), acc.reserveOnServer(ch, next, old)); err != nil {
		return err
	}
	if l, _ := acc.limitsOf(next.Replicas); l.MaxConsumers > 0 && next.MaxConsumers > l.MaxConsumers {
		return api.ErrMaximumConsumersLimit
	}
	if err := acc.assignUpdatedStream(ch, next); err != nil {
		return err
	}
	s := ch.Stream()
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
		old = s.Config() // another server may have led the stream meanwhile
		failed = r.runOnce(s, func() (uint64, *api.Error) { return 0, s.Reconfigure(next) })
	}
	if err := s.Call(reconfigure); err != nil {
		return errorOfCall(api.ErrStreamUpdate, err)
	}
	if failed != nil || r.responded {
		if err := ch.Assign(old); err != nil {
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
	// Wait for a running change, because a stream is briefly closed while its Raft group is bootstrapped or dissolved.
	ch := acc.catalog.Begin(r.tokens[2])
	defer ch.End()
	s, err := r.findStream(2)
	if x := &r.execution; err == api.ErrStreamNotFound && x.streamID != "" && x.attempt.MayRepeat {
		return errNotExecuted // the tombstone tells the proxy whether an earlier attempt has deleted the stream
	}
	if err != nil {
		return err
	}
	if err := r.unassignStream(s); err != nil {
		return err
	}
	if err := ch.Delete(); err != nil {
		return api.ErrStreamDelete.With(err)
	}
	acc.awaitMirrorKnownToOrigin(s.Config())
	r.attachDeletionPosition(s.Name, s.Created)
	r.publishStreamAdvisory(s.Name, "DELETED", "delete")
	resp.Success = true
	return nil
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
	case q.Seq > max(api.MaxSeq, s.Messages.State().LastSeq+1), q.Filter != "" && !subject.Valid(q.Filter):
		return api.ErrBadRequest
	}
	start := s.PreparePurge(store.Purge{Filter: q.Filter, Seq: q.Seq, Keep: q.Keep})
	var result *stream.PurgeResult
	requester := r.describeRequester()
	purge := func() (uint64, *api.Error) {
		s.AttributeRemovals(requester, func() { result = start() })
		r.releasePublishes() // the purge has its sequence
		return result.NumPurged(), nil
	}
	if err := r.callAndRecord(s, api.ErrStreamPurgeFailed, purge); err != nil {
		return err
	}
	if result != nil { // nil if an earlier leader has executed the request
		var failed error
		resp.Purged, failed = result.Wait()
		if failed != nil {
			return api.ErrStreamPurgeFailed.With(failed)
		}
	}
	r.attachWritePosition(s)
	resp.Success = true
	return nil
}
