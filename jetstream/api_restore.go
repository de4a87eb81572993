package jetstream

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// maxRestores is the maximum number of concurrent restores per account on a server. It limits the memory that their
// buffers use.
const maxRestores = 16

var errTooManyRestores = fmt.Errorf("the account has %d restores running: wait for one to end", maxRestores)

// restoreStream handles STREAM.RESTORE. After the response, the client uploads the archive in chunks. [J-121]
func restoreStream(r *request, resp *api.RestoreResponse) *api.Error {
	var q api.RestoreRequest
	if err := r.decodeRequired(&q); err != nil {
		return err
	}
	name, acc := r.tokens[2], r.account
	if q.Config.Name == "" {
		q.Config.Name = name
	}
	if q.Config.Name != name {
		return api.ErrStreamMismatch
	}
	if api.HasPathSeparator(name) {
		return api.ErrStreamNameContainsPathSeparators
	}
	if done, err := r.placeStreamAndForward(&q.Config); done {
		return err
	}
	if err := r.awaitMetaCatchUp(); err != nil {
		return err
	}
	if acc.findStreamConfig(name) != nil || acc.offlineReason(name) != "" {
		if r.mayHaveMissedDeletion() {
			return api.ErrClusterNotAvail
		}
		return api.ErrStreamNameExistRestoreFailed
	}
	if !r.engine.clustered() {
		// Allow the backup of a replicated stream to be restored on a standalone server.
		q.Config.Replicas = min(q.Config.Replicas, 1)
	}
	rs := &streamRestore{engine: r.engine, account: acc, config: &q.Config, servers: r.Servers, client: r.clientInfo, start: time.Now().UTC()}
	if err := rs.validateConfig(rs.config); err != nil {
		return err
	}
	if rs.config.Sealed {
		rs.config.Seal()
	}
	if acc.numRestores.Add(1) > maxRestores {
		acc.numRestores.Add(-1)
		return api.ErrStreamRestore.With(errTooManyRestores)
	}
	from := r.conn
	if a := r.execution.attempt; a != nil {
		from = a.Conn
	}
	receiver, failed := backup.NewReceiver(acc.core, name, from, acc.quit)
	if failed != nil {
		acc.numRestores.Add(-1)
		return api.ErrRestoreSubscribeFailed.With(receiver.Subject(), failed)
	}
	rs.receiver = receiver
	resp.DeliverSubject = receiver.Subject()
	r.engine.publishAdvisory(r.publisher, acc.core, events.AdvisoryPrefix+"STREAM.RESTORE_CREATE."+name,
		"advisory.v1.restore_create", func(ev events.Advisory) any {
			return &events.SnapshotAdvisory{Advisory: ev, Stream: name, Client: events.DescribeClient(r.clientInfo)}
		})
	r.afterResponse = func() { acc.restoreWorkers.Go("jetstream restore", rs.run) }
	return nil
}

// streamRestore creates a stream from an archive that a client sends.
type streamRestore struct {
	engine   *Engine
	account  *account
	config   *api.StreamConfig
	servers  []string // the servers that get a replica, this one first
	receiver *backup.Receiver
	client   []byte // the client's info, as JSON
	start    time.Time
	position core.StreamPosition // sent with the final response, so that the client's direct gets see the restored stream
}

// run reads the archive and responds to the last chunk with the result.
func (rs *streamRestore) run() {
	p := rs.engine.broker.NewPublisher(core.KindJetStream)
	rs.receiver.Publisher = p
	resp := &api.StreamCreateResponse{Response: api.Response{Type: api.TypeOf("stream_create")}}
	err := rs.runWithPanicRecovery(func() error { return rs.createStreamFromArchive(&resp.StreamInfo) })
	rs.account.numRestores.Add(-1)
	if err != nil { // the client may have given up, and not get the response
		rs.engine.log.Warnf("JetStream stream '%s > %s' is not restored, after %d bytes: %q", rs.account.name, rs.config.Name, rs.receiver.Bytes(), err)
	}
	rs.receiver.Close(err != nil)
	if errors.Is(err, api.ErrClusterNotAvail) {
		resp.Error = api.ErrClusterNotAvail // this error code tells clients that they may retry
	} else if err != nil {
		resp.Error = api.ErrStreamRestore.With(err)
	} else if await := rs.engine.opts.AwaitInterest; await != nil {
		// Wait for the stream's interest to reach the other servers. Without the wait, the client's first publish to
		// the stream could fail with "no responders".
		await(rs.account.core)
		rs.account.core.AwaitInterestInOtherClusters()
	}
	body, jsonErr := json.Marshal(resp)
	if jsonErr == nil {
		rs.receiver.Respond(rs.position, body)
	}
	rs.engine.publishAdvisory(p, rs.account.core, events.AdvisoryPrefix+"STREAM.RESTORE_COMPLETE."+rs.config.Name,
		"advisory.v1.restore_complete", func(ev events.Advisory) any {
			return &events.SnapshotAdvisory{
				Advisory: ev, Stream: rs.config.Name, Start: &rs.start, End: new(time.Now().UTC()),
				Bytes: rs.receiver.Bytes(), Client: events.DescribeClient(rs.client),
			}
		})
	p.EndBatch()
	rs.receiver.RejectRemainingChunks(body)
}

// runWithPanicRecovery runs one part of the restore. If that part panics, the panic is returned as an error.
func (rs *streamRestore) runWithPanicRecovery(part func() error) (err error) {
	if failed := rs.receiver.Publisher.RunWithRecovery("the restore of", rs.config.Name, func() { err = part() }); failed != nil {
		return failed
	}
	return err
}

// createStreamFromArchive creates the stream from the archive and fills in info. If it fails, it leaves nothing behind.
// The client controls how long the upload takes, so createStreamFromArchive keeps no change open meanwhile.
func (rs *streamRestore) createStreamFromArchive(info *api.StreamInfo) (err error) {
	acc, name := rs.account, rs.config.Name
	rs.config.Stamp()
	var s *stream.Stream
	acc.catalog.Do(name, func(ch *catalog.Change) { s, err = ch.BeginRestore(rs.config) })
	if err != nil {
		return err
	}
	defer acc.catalog.Do(name, func(ch *catalog.Change) { err = errors.Join(err, ch.AbortRestore(s)) })
	limits := &restoreLimits{account: acc, stream: s}
	defer limits.release()
	err = rs.runWithPanicRecovery(func() error { return migrate.Restore(s, rs.receiver, limits, &rs.engine.restoreMemory) })
	if err == nil {
		err = limits.checkFinalSize()
	}
	if err != nil {
		return err
	}
	if err := rs.addStreamToAccount(s, info); err != nil {
		return err
	}
	rs.awaitReplicas()
	return nil
}

// addStreamToAccount adds the complete stream to the account, if the account still has space for it.
func (rs *streamRestore) addStreamToAccount(s *stream.Stream, info *api.StreamInfo) error {
	acc := rs.account
	ch := acc.catalog.Begin(s.Name)
	defer ch.End()
	select {
	case <-acc.quit:
		return backup.ErrStopped
	default:
	}
	// Check a copy, because the check fills in defaults and the stream's configuration must not change.
	if err := cmp.Or(rs.validateConfig(new(*rs.config)), acc.reserveOnServer(ch, rs.config, &api.StreamConfig{})); err != nil {
		return err
	}
	if err := ch.FinishRestore(s, rs.servers); err != nil {
		return err
	}
	if err := s.Describe(info, nil, nil); err != nil {
		return err
	}
	rs.position = rs.engine.streamPosition(s)
	return nil
}

// validateConfig validates the configuration in the same way as STREAM.CREATE. It is called both before and after the
// upload, because streams may be created and limits may change during the upload.
func (rs *streamRestore) validateConfig(c *api.StreamConfig) *api.Error {
	if err := rs.account.checkCanAddStream(c, false); err != nil {
		return err
	}
	if rs.account.catalog.OverlapsOtherStream(c) {
		return api.ErrStreamSubjectOverlap
	}
	return nil
}

// awaitReplicas waits briefly for the other servers to get their replicas of the restored stream. This ensures that the
// replicas count against the account's limits before its next restore starts.
func (rs *streamRestore) awaitReplicas() {
	acc := rs.account
	if l, _ := acc.limitsOf(rs.config.Replicas); len(rs.servers) <= 1 || l.Bytes(rs.config.Storage) < 0 {
		return
	}
	name, deadline := rs.config.Name, time.Now().Add(rpc.Timeout)
	if rep := acc.catalog.AwaitReplica(name, rpc.Timeout, acc.quit); rep != nil {
		rep.AwaitMembers(time.Until(deadline), acc.quit, func() bool {
			a := acc.assignment(name)
			return !a.IsReplicated() || !acc.isMoving(rep.Stream, a)
		})
	}
}
