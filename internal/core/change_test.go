package core

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// importing returns the state of IMP in which it imports these streams and services from EXP.
func (b *bench) importing(streams, services []string) AccountChange {
	exporter, to := b.broker.Account("EXP"), AccountChange{Account: b.broker.Account("IMP")}
	for _, subj := range streams {
		to.StreamImports = append(to.StreamImports, testutil.Must(NewStreamImport(exporter, subj, "", false)))
	}
	for _, subj := range services {
		export := &Export{Subject: ">", IsService: true, Response: ResponseStream}
		to.ServiceImports = append(to.ServiceImports, testutil.Must(NewServiceImport(exporter, subj, "", false, export)))
	}
	return to
}

// change applies a change, and calls during in the middle of it.
func (b *bench) change(to AccountChange, during func()) {
	b.t.Helper()
	err := b.broker.ApplyChange([]AccountChange{to}, func() []GrantChange {
		if during != nil {
			during()
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

// [C-18]
func TestChangeTouchesOnlyWhatDiffers(t *testing.T) {
	b := newBench(t)
	b.change(b.importing([]string{"ev.>"}, []string{"svc.>"}), nil)
	b.join(KindClient, "IMP").sub("ev.a 1")
	countEdits := func() uint64 {
		return b.broker.Account("EXP").subs.Generation() + b.broker.Account("IMP").subs.Generation()
	}
	before := countEdits()
	b.change(b.importing([]string{"other.>", "ev.>"}, []string{"svc.>"}), nil)
	if n := countEdits() - before; n != 0 {
		t.Errorf("%d subscriptions were added or removed", n)
	}
}

// In the middle of a change, an import carries what both its old and its new form do, and nothing else.
func TestImportsDuringChange(t *testing.T) {
	b := newBench(t)
	b.change(b.importing([]string{"ev.a.>", "ev.b.>"}, []string{"svc.>"}), nil)
	importer, exporter := b.join(KindClient, "IMP"), b.join(KindClient, "EXP")
	importer.sub("ev.> 1")
	exporter.sub("svc.> 1")
	exporter.SetDeliveryOptions(false, true)
	publish := func() {
		for _, subj := range []string{"a.1", "a.2", "b.1", "c.1"} {
			exporter.pub("ev."+subj, "m")
			importer.pub("svc."+subj, "m")
		}
	}
	b.change(b.importing([]string{"ev.*.1"}, []string{"svc.a.*"}), publish)
	importer.expectReceived("1 ev.a.1 m", "1 ev.b.1 m")
	exporter.expectReceived("1 svc.a.1 m", "1 svc.a.2 m")
	publish()
	importer.expectReceived("1 ev.a.1 m", "1 ev.b.1 m", "1 ev.c.1 m")
	exporter.expectReceived("1 svc.a.1 m", "1 svc.a.2 m")
}

// A publisher may have matched a message before a change, and deliver it afterwards.
func TestMatchFromBeforeChange(t *testing.T) {
	b := newBench(t)
	b.change(b.importing([]string{"ev.>"}, nil), nil)
	importer := b.join(KindClient, "IMP", access.Rules{SubscribeDeny: []string{"ev.secret"}})
	importer.sub("ev.* 1")
	exporter := b.join(KindClient, "EXP")
	p := exporter.Publisher()
	matched := p.Match(exporter.Account(), []byte("ev.open"))
	b.change(b.importing([]string{"ev.open"}, nil), func() { importer.Regrant(b.grant("IMP")) })
	for _, subj := range []string{"ev.open", "ev.secret"} {
		m := p.PushFrame()
		m.Account, m.Subject = exporter.Account(), []byte(subj)
		m.SetContent(nil, []byte("m"))
		p.deliverToMatches(m, matched)
		p.PopFrame()
	}
	p.EndBatch()
	importer.expectReceived("1 ev.open m")
}

func TestClosedConnectionGetsNoShadows(t *testing.T) {
	b := newBench(t)
	worker := b.join(KindClient, "IMP")
	worker.sub("ev.a work 1")
	worker.Close(protocol.ClientClosed)
	worker.removeAllSubscriptions()
	b.change(b.importing([]string{"ev.>"}, nil), nil)
	if n := b.broker.Account("EXP").SubscriptionCount(); n != 0 {
		t.Errorf("the exporter has %d subscriptions of a closed connection", n)
	}
}

// An open request ends with the right to send it, and only then.
func TestOpenRequestsAfterChange(t *testing.T) {
	const long = ".with.a.subject.that.is.too.long.to.fit.into.an.entry.of.the.table.beside.its.reply"
	b := newBench(t)
	b.change(b.importing(nil, []string{"svc.>"}), nil)
	requester, responder := b.join(KindClient, "IMP"), b.join(KindClient, "EXP")
	requester.sub("inbox.* 1")
	var replies []string
	testutil.Must(responder.Account().AddHandler("svc.>", "", func(_ *Publisher, _ *Subscription, m *Msg) bool {
		replies = append(replies, string(m.Reply))
		return true
	}))
	requester.pubInBatch("svc.a.1", "inbox.a", "")
	requester.pubInBatch("svc.b.1", "inbox.b", "")
	requester.pubInBatch("svc.a"+long, "inbox.long-a", "")
	requester.pubInBatch("svc.b"+long, "inbox.long-b", "")
	respond := func() {
		for _, reply := range replies {
			responder.pub(reply, "m")
		}
	}
	b.change(b.importing(nil, []string{"svc.a.>"}), respond)
	requester.expectReceived("1 inbox.a m", "1 inbox.long-a m")
	b.change(b.importing(nil, []string{"svc.*.1"}), respond)
	requester.expectReceived("1 inbox.a m")
	b.change(b.importing(nil, nil), respond)
	requester.expectReceived()
}

// A batch meets either the old mappings and permissions of its account, or the new ones. Other accounts go on.
func TestChangeComesBetweenBatches(t *testing.T) {
	for _, changed := range []string{"mappings", "permissions"} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			busy, idle := b.join(KindClient, "IMP"), b.join(KindClient, "IMP")
			other := b.join(KindClient, "EXP")
			to := b.importing([]string{"ev.>"}, nil)
			var grants []GrantChange
			if changed == "mappings" {
				rule := subject.Mapping{Source: "a", Dests: []subject.MappingDest{{Subject: "b", Percent: 100}}}
				to.Mappings = testutil.Must(subject.NewMappings([]subject.Mapping{rule}, ""))
			} else {
				grants = []GrantChange{{busy.Conn, busy.Grant(), b.grant("IMP", access.Rules{PublishDeny: []string{"a"}})}}
			}
			isApplied := func() bool { return len(to.Account.StreamImports()) > 0 }

			busy.beginBatch()
			go func() {
				if err := b.broker.ApplyChange([]AccountChange{to}, func() []GrantChange { return grants }); err != nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
			if isApplied() {
				t.Fatalf("the %s have changed during a batch", changed)
			}
			other.beginBatch()
			sawChange := make(chan bool)
			go func() {
				idle.beginBatch()
				sawChange <- isApplied()
			}()
			synctest.Wait()
			busy.finishBatch()
			if !<-sawChange {
				t.Errorf("a batch has begun during a change of the %s", changed)
			}
		})
	}
}

func TestBlockedReadLoopDelaysChangeBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		var grants []GrantChange
		for range 3 {
			c := b.join(KindClient, "IMP")
			c.beginBatch()
			grants = append(grants, GrantChange{c.Conn, c.Grant(), b.grant("IMP", access.Rules{PublishDeny: []string{"a"}})})
		}
		began := time.Now()
		if err := b.broker.ApplyChange(nil, func() []GrantChange { return grants }); err != nil || time.Since(began) != maxChangeWait {
			t.Errorf("the change has taken %v: %v", time.Since(began), err)
		}
	})
}
