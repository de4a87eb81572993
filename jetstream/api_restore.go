package jetstream

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/advisory"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/backup"
	"github.com/midge-nats/midge/jetstream/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/stream"
	"github.com/midge-nats/midge/jetstream/takeover"
)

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
	copies := q.Config.Replicas
	q.Config.Replicas = 1 // until the restore is complete
	sealed := q.Config.Sealed
	if err := q.Config.Prepare(t.env(1), false); err != nil {
		return err
	}
	q.Config.Sealed = sealed
	if err := t.admitStream(&q.Config); err != nil {
		return err
	}
	if t.overlaps(&q.Config) {
		return api.ErrStreamSubjectOverlap
	}
	receiver, failed := backup.NewReceiver(t.account, name, t.quit)
	if failed != nil {
		return api.ErrRestoreSubscribeFailed.With(receiver.Subject(), failed)
	}
	rs := &restore{engine: r.engine, tenant: t, config: &q.Config, copies: copies, receiver: receiver, client: r.info, start: time.Now().UTC()}
	a.DeliverSubject = receiver.Subject()
	r.engine.advise(r.publish, t.account, advisory.Prefix+"STREAM.RESTORE_CREATE."+name, "advisory.v1.restore_create", func(ev advisory.Event) any {
		return &advisory.SnapshotEvent{Event: ev, Stream: name, Client: r.info}
	})
	r.after = func() { t.restores.Go("jetstream restore", rs.run) }
	return nil
}

// restore makes a stream of an archive that a client sends.
type restore struct {
	engine   *Engine
	tenant   *tenant
	config   *api.StreamConfig
	copies   int // replicas to scale to afterwards
	receiver *backup.Receiver
	client   []byte // the client's info, as JSON
	start    time.Time
}

// run reads the archive and answers the last chunk with the result.
func (rs *restore) run() {
	p := rs.engine.broker.NewPublisher(core.KindJetStream)
	rs.receiver.Publisher = p
	a := &api.StreamCreateResponse{Response: api.Response{Type: api.TypeOf("stream_create")}}
	err := rs.build(&a.StreamInfo)
	rs.receiver.Close(err != nil)
	if err != nil {
		a.Error = api.ErrStreamRestore.With(err)
	}
	if body, jsonErr := json.Marshal(a); jsonErr == nil {
		rs.receiver.Answer(body)
	}
	rs.engine.advise(p, rs.tenant.account, advisory.Prefix+"STREAM.RESTORE_COMPLETE."+rs.config.Name, "advisory.v1.restore_complete", func(ev advisory.Event) any {
		return &advisory.SnapshotEvent{Event: ev, Stream: rs.config.Name, Start: &rs.start, End: new(time.Now().UTC()), Bytes: rs.receiver.Bytes(), Client: rs.client}
	})
	p.EndBatch()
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
	if err := takeover.Restore(s, rs.receiver); err != nil {
		return errors.Join(err, rs.undo(s))
	}
	t.change.Lock()
	defer t.change.Unlock()
	if err := rs.admit(); err != nil {
		return errors.Join(err, rs.undo(s))
	}
	if err := t.enlist(s, rs.config); err != nil {
		return errors.Join(err, rs.undo(s))
	}
	if err := rs.serve(s); err != nil {
		return err
	}
	if next := *s.Config(); rs.copies > 1 && t.engine.shared.Load() != nil {
		next.Replicas = rs.copies
		if err := t.retryOnDisk(&s, func() *api.Error { return t.changeStream(s, &next) }); err != nil {
			t.engine.log.Warnf("JetStream stream '%s > %s' was restored with one copy: %v", t.name, name, err)
		}
	}
	if err := s.Describe(info, nil, nil); err != nil {
		return err
	}
	return nil
}

// admit returns an error if the account may no longer have the stream. t.change is held.
func (rs *restore) admit() error {
	select {
	case <-rs.tenant.quit:
		return backup.ErrStopped
	default:
	}
	if rs.tenant.overlaps(rs.config) {
		return api.ErrStreamSubjectOverlap
	}
	return nil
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
