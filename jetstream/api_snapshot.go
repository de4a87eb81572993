package jetstream

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// snapshotStream handles STREAM.SNAPSHOT, and then sends the archive. [J-120]
func snapshotStream(r *request, resp *api.SnapshotResponse) *api.Error {
	var q api.SnapshotRequest
	if err := r.decodeRequired(&q); err != nil {
		return err
	}
	if !subject.ValidLiteral(q.DeliverSubject) || len(q.DeliverSubject) > r.engine.broker.MaxSubjectLen() {
		return api.ErrSnapshotDeliverSubjectInvalid
	}
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	sn := &streamBackup{
		engine: r.engine, account: r.account, stream: s, sender: backup.NewSender(s.Name, &q, &r.engine.interest.Changed, s.Stopping()),
		verify: q.CheckMsgs, start: time.Now().UTC(), client: r.clientInfo,
	}
	failed := s.Call(func() {
		shown := s.APIState(nil)
		sn.contents = backup.Contents{APIState: &shown, State: s.Messages.State(), Messages: s.Messages}
		sn.contents.View = backup.OpenView(s.Messages.(store.Viewer))
		resp.Config, resp.State = s.Config().Shown(), &shown
		if q.NoConsumers {
			return
		}
		for _, c := range s.VisibleConsumers() {
			sn.contents.Consumers = append(sn.contents.Consumers, copyConsumerForBackup(c))
		}
	})
	if failed == nil {
		failed = sn.contents.CheckRestorable()
	}
	if failed != nil {
		if view := sn.contents.View; view != nil {
			view.Close()
		}
		return api.ErrStreamSnapshot.With(failed)
	}
	r.engine.publishAdvisory(r.publisher, r.account.core, events.AdvisoryPrefix+"STREAM.SNAPSHOT_CREATE."+s.Name,
		"advisory.v1.snapshot_create", func(ev events.Advisory) any {
			return &events.SnapshotAdvisory{Advisory: ev, Stream: s.Name, State: resp.State, Client: events.DescribeClient(r.clientInfo)}
		})
	r.afterResponse = func() {
		r.engine.broker.Go("jetstream snapshot", func() {
			r.awaitResponseAtProxy()
			sn.run()
		})
	}
	return nil
}

// awaitResponseAtProxy waits until a proxy on another server has passed the response on. The response takes the system
// account's route, so a window of chunks could overtake it, and hold it up for longer than the client waits. [J-120]
func (r *request) awaitResponseAtProxy() {
	const timeout = 500 * time.Millisecond // a head start that is enough on any longer route
	if a := r.execution.attempt; a != nil {
		r.engine.broker.PingServerAndWait(a.From, timeout)
	}
}

// copyConsumerForBackup returns a copy of a consumer's configuration and state, for the archive. Call it on the
// stream's goroutine.
func copyConsumerForBackup(c *consumer.Consumer) backup.Consumer {
	m, st := c.Meta(), c.State().Clone()
	if !c.HasStoredMarks() {
		st.Marks = c.Marks().Clone()
	}
	return backup.Consumer{Name: m.Name, Created: m.Created, StartSeq: m.Start, ResumeSeq: m.Resume, Config: m.Config, State: &st}
}

// streamBackup is a stream's archive that is being sent to a client.
type streamBackup struct {
	engine   *Engine
	account  *account
	stream   *stream.Stream
	contents backup.Contents
	sender   *backup.Sender
	verify   bool // check that all messages can be read before sending any
	start    time.Time
	client   []byte // the client's info, as JSON
}

// writeArchive writes the archive to the client.
func (sn *streamBackup) writeArchive() error {
	if sn.verify {
		if err := sn.contents.Verify(); err != nil {
			return err
		}
	}
	return backup.Write(sn.sender, &sn.contents)
}

// run sends the archive and publishes the completion advisory.
func (sn *streamBackup) run() {
	defer sn.contents.View.Close()
	s, ca := sn.stream, sn.stream.Env.Account
	p := s.Env.Broker.NewPublisher(core.KindJetStream)
	err := sn.sender.Send(p, ca, func() (err error) {
		failed := p.RunWithRecovery("a snapshot of", s.Name, func() { err = sn.writeArchive() })
		return cmp.Or(failed, err)
	}, func() bool { return sn.account.isClosedButAssigned(s) })
	sn.engine.publishAdvisory(p, ca, events.AdvisoryPrefix+"STREAM.SNAPSHOT_COMPLETE."+s.Name, "advisory.v1.snapshot_complete", func(ev events.Advisory) any {
		e := &events.SnapshotAdvisory{Advisory: ev, Stream: s.Name, Start: &sn.start, End: new(time.Now().UTC()), Client: events.DescribeClient(sn.client)}
		if err != nil {
			e.Error = err.Error()
		}
		return e
	})
	p.EndBatch()
}
