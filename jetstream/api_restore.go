package jetstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// maxRestores is how many restores of one account may run on a server: each holds buffers.
const maxRestores = 16

var errTooManyRestores = fmt.Errorf("the account has %d restores running: wait for one to end", maxRestores)

// restoreStream answers STREAM.RESTORE: the client sends the chunks. [J-121]
func restoreStream(r *request, a *api.RestoreResponse) *api.Error {
	var q api.RestoreRequest
	if err := r.decodeRequired(&q); err != nil {
		return err
	}
	name, t := r.tokens[2], r.tenant
	if q.Config.Name == "" {
		q.Config.Name = name
	}
	if q.Config.Name != name {
		return api.ErrStreamMismatch
	}
	if api.HasPathSeparator(name) {
		return api.ErrStreamNameContainsPathSeparators
	}
	if done, err := r.placeStream(&q.Config); done {
		return err
	}
	if t.findConfig(name) != nil || t.offlineReason(name) != "" {
		return api.ErrStreamNameExistRestoreFailed
	}
	if r.engine.shared.Load() == nil {
		q.Config.Replicas = min(q.Config.Replicas, 1) // a cluster's backup, on a single server
	}
	rs := &restore{engine: r.engine, tenant: t, config: &q.Config, servers: r.Servers, client: r.info, start: time.Now().UTC()}
	if err := rs.admit(rs.config); err != nil {
		return err
	}
	if rs.config.Sealed {
		rs.config.Seal()
	}
	if t.uploads.Add(1) > maxRestores {
		t.uploads.Add(-1)
		return api.ErrStreamRestore.With(errTooManyRestores)
	}
	receiver, failed := backup.NewReceiver(t.account, name, t.quit)
	if failed != nil {
		t.uploads.Add(-1)
		return api.ErrRestoreSubscribeFailed.With(receiver.Subject(), failed)
	}
	rs.receiver = receiver
	a.DeliverSubject = receiver.Subject()
	r.engine.advise(r.publish, t.account, events.AdvisoryPrefix+"STREAM.RESTORE_CREATE."+name, "advisory.v1.restore_create", func(ev events.Advisory) any {
		return &events.SnapshotAdvisory{Advisory: ev, Stream: name, Client: r.info}
	})
	r.after = func() { t.restores.Go("jetstream restore", rs.run) }
	return nil
}

// restore makes a stream of an archive that a client sends.
type restore struct {
	engine   *Engine
	tenant   *tenant
	config   *api.StreamConfig
	servers  []string // that get a replica, this one first
	receiver *backup.Receiver
	client   []byte // the client's info, as JSON
	start    time.Time
	written  core.Position // of the stream once it is served
}

// run reads the archive and answers the last chunk with the result.
func (rs *restore) run() {
	p := rs.engine.broker.NewPublisher(core.KindJetStream)
	rs.receiver.Publisher = p
	a := &api.StreamCreateResponse{Response: api.Response{Type: api.TypeOf("stream_create")}}
	err := rs.guard(func() error { return rs.build(&a.StreamInfo) })
	rs.tenant.uploads.Add(-1)
	rs.receiver.Close(err != nil)
	if err != nil {
		a.Error = api.ErrStreamRestore.With(err)
	} else if await := rs.engine.opts.AwaitInterest; await != nil {
		await(rs.tenant.account) // or the client's first publish may meet "no responders"
	}
	body, jsonErr := json.Marshal(a)
	if jsonErr == nil {
		rs.receiver.Answer(rs.written, body)
	}
	rs.engine.advise(p, rs.tenant.account, events.AdvisoryPrefix+"STREAM.RESTORE_COMPLETE."+rs.config.Name, "advisory.v1.restore_complete", func(ev events.Advisory) any {
		return &events.SnapshotAdvisory{Advisory: ev, Stream: rs.config.Name, Start: &rs.start, End: new(time.Now().UTC()), Bytes: rs.receiver.Bytes(), Client: rs.client}
	})
	p.EndBatch()
	rs.receiver.RefuseRest(body)
}

// guard runs a part of the restore, and returns a panic in it as an error.
func (rs *restore) guard(part func() error) (err error) {
	if failed := rs.receiver.Publisher.Guard("the restore of", rs.config.Name, func() { err = part() }); failed != nil {
		return failed
	}
	return err
}

// build creates the stream and fills in info, or leaves nothing behind. The client sets the pace,
// so the account's other streams can be created and changed meanwhile.
func (rs *restore) build(info *api.StreamInfo) error {
	t, name := rs.tenant, rs.config.Name
	if !t.reserveName(name) {
		return api.ErrStreamNameExistRestoreFailed
	}
	defer func() {
		t.change.Lock()
		delete(t.restoring, name)
		t.change.Unlock()
	}()
	rs.config.Stamp()
	s, err := t.newStream(rs.config)
	if err != nil {
		return err
	}
	if err := rs.markIncomplete(s); err != nil {
		return errors.Join(err, t.discardStream(s))
	}
	if err := s.Open(rs.config); err != nil {
		return errors.Join(err, t.discardStream(s))
	}
	limits := &restoreLimits{tenant: t, stream: s}
	defer limits.release()
	if err = rs.guard(func() error { return migrate.Restore(s, rs.receiver, limits, &rs.engine.restoreMemory) }); err == nil {
		err = limits.admitTotal()
	}
	if err != nil {
		return errors.Join(err, rs.undo(s))
	}
	if err := rs.commit(s, info); err != nil {
		return err
	}
	rs.awaitReplicas()
	return nil
}

// commit makes a complete stream one of the account's, if that still has room for it.
func (rs *restore) commit(s *stream.Stream, info *api.StreamInfo) error {
	t := rs.tenant
	t.change.Lock()
	defer t.change.Unlock()
	select {
	case <-t.quit:
		return errors.Join(backup.ErrStopped, rs.undo(s))
	default:
	}
	err := rs.admit(new(*rs.config)) // the stream keeps its configuration as it is
	if err == nil {
		err = t.enlistNew(s, rs.config, rs.servers)
	}
	if err != nil {
		return errors.Join(err, rs.undo(s))
	}
	if err := rs.serve(s); err != nil {
		return err
	}
	if err := s.Describe(info, nil, nil); err != nil {
		return err
	}
	rs.written = rs.engine.positionOf(s)
	return nil
}

// admit checks the configuration as a create does. It is called before the upload and after it,
// since other streams, and other limits, may have come in between.
func (rs *restore) admit(c *api.StreamConfig) *api.Error {
	if err := rs.tenant.admitNew(c, false); err != nil {
		return err
	}
	if rs.tenant.overlaps(c) {
		return api.ErrStreamSubjectOverlap
	}
	return nil
}

// awaitReplicas waits a moment for the other replicas, so that the account's next restore finds
// their bytes counted.
func (rs *restore) awaitReplicas() {
	t := rs.tenant
	if l, _ := t.limitsOf(rs.config.Replicas); len(rs.servers) <= 1 || l.Bytes(rs.config.Storage) < 0 {
		return
	}
	for deadline := time.Now().Add(rpc.Timeout); time.Now().Before(deadline) && t.pause(restorePoll); {
		if s, l := t.stream(rs.config.Name), t.listing(rs.config.Name); s != nil && l != nil && l.Settings != nil && l.Group != "" && !t.isMoving(s, l) {
			return
		}
	}
}

// reserveName keeps a name for a stream that is being restored, and reports whether it
// was free.
func (t *tenant) reserveName(name string) bool {
	t.change.Lock()
	defer t.change.Unlock()
	if t.restoring[name] || t.stream(name) != nil || t.offlineReason(name) != "" {
		return false
	}
	if t.restoring == nil {
		t.restoring = make(map[string]bool)
	}
	t.restoring[name] = true
	return true
}

// undo removes a partly restored stream.
func (rs *restore) undo(s *stream.Stream) error {
	s.ReturnQuota()
	for _, c := range s.SortedConsumers() {
		s.RemoveConsumer(c, false)
	}
	if err := s.Messages.Close(); err != nil {
		rs.engine.log.Debugf("JetStream close '%s > %s': %v", rs.tenant.name, s.Name, err)
	}
	return rs.tenant.discardStream(s)
}

// markIncomplete notes on disk that the stream is not complete: after a crash it is removed.
func (rs *restore) markIncomplete(s *stream.Stream) error {
	if s.Dir == "" {
		return nil
	}
	return metafile.Write(rs.engine.opts.FS, s.Dir, layout.RestoringFile, nil)
}

// serve saves and starts a stream that has all its messages. t.change is held.
func (rs *restore) serve(s *stream.Stream) error {
	t := rs.tenant
	if err := s.Save(rs.config); err != nil {
		return errors.Join(err, rs.undo(s))
	}
	if s.Dir != "" {
		if err := metafile.Remove(rs.engine.opts.FS, s.Dir, layout.RestoringFile); err != nil {
			rs.engine.log.Warnf("JetStream stream '%s > %s': %v", t.name, s.Name, err)
		}
	}
	s.Start()
	if err := s.Serve(); err != nil {
		return err
	}
	t.registerStream(s)
	if err := s.Call(s.Resume); err != nil {
		return err
	}
	s.CopyOrigins()
	return nil
}
