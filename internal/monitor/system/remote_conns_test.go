package system_test

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/protocol"
)

// Other servers forget this server's connections when it announces its shutdown. A later count would bring them back.
// [A-8] [M-10]
func TestShutdownIsTheLastEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, release := newBench(t, true), make(chan struct{})
		b.listen(b.account, "$SYS.SERVER.ACCOUNT.A.CONNS")
		b.listen(b.account, "$SYS.SERVER.NID.SHUTDOWN")
		if _, err := b.account.AddHandler("$SYS.SERVER.NID.LAMEDUCK", "", func(*core.Publisher, *core.Subscription, *core.Msg) bool {
			<-release
			return true
		}); err != nil {
			t.Fatal(err)
		}
		b.system.PublishLameDuck()
		synctest.Wait() // the event is in a batch of its own, before the last one
		go b.system.Stop()
		synctest.Wait()
		b.join("A", "u")
		close(release)
		for _, want := range []string{"$SYS.SERVER.ACCOUNT.A.CONNS", "$SYS.SERVER.NID.SHUTDOWN"} {
			if got := b.next().subject; got != want {
				t.Errorf("got an event on %s, want one on %s", got, want)
			}
		}
	})
}

// A count does not replace a later one, and is forgotten if its server is not running.
func TestOutdatedConnCountsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, false)
		acc := b.broker.Account("A")
		limits := acc.Limits()
		limits.Connections = 1
		acc.SetLimits(limits)
		if err := errors.Join(b.system.WatchServers(), b.system.Start()); err != nil {
			t.Fatal(err)
		}
		b.system.LimitsChanged(acc)
		admit := func() error {
			socket, client := net.Pipe()
			t.Cleanup(func() { client.Close() })
			return b.broker.NewConn(socket, core.KindClient, new(fakePeer)).Admit(&core.Grant{Account: acc})
		}
		for _, counts := range []string{`{"server":{"id":"GONE","seq":2},"acc":"A","conns":1}`, `{"server":{"id":"GONE","seq":1},"acc":"A","conns":0}`} {
			b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, []byte("$SYS.SERVER.ACCOUNT.A.CONNS"), nil, nil, []byte(counts))
			b.requestPublisher.EndBatch()
			synctest.Wait()
		}
		if admit() == nil {
			t.Fatal("the other server's connection does not count")
		}
		time.Sleep(time.Minute)
		if err := admit(); err != nil {
			t.Errorf("a minute later: %v", err)
		}
	})
}

// A link that subscribes to an account's counts gets them at once, also a count of 0, which is never repeated.
func TestNewLinkGetsConnCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subject = "$SYS.SERVER.ACCOUNT.A.CONNS"
		b := newBench(t, false)
		b.broker.Account("A")
		b.broker.AddSubscriptionObserver(b.system)
		if err := errors.Join(b.system.WatchServers(), b.system.Start()); err != nil {
			t.Fatal(err)
		}
		b.listen(b.account, subject)
		link := (&coretest.Bench{T: t, Broker: b.broker}).Join(core.KindLeafHub, "$SYS")
		link.ConfigureAsLink(protocol.AppendRouteMsg, true, true)
		synctest.Wait()
		link.Sub(subject, "1")
		if got := b.next().decodeJSON(t); got["acc"] != "A" || got["conns"] != 0.0 {
			t.Errorf("got %v, want 0 connections of A", got)
		}
	})
}
