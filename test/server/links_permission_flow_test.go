package server_test

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The subjects whose permissions change. No rule ever allows neverAllowed.
const (
	ruledOne     = "ruled.one"
	ruledTwo     = "ruled.two"
	neverAllowed = "ruled.never"
)

// ruledLink is a link with a rule for the messages from one of its servers to the other.
type ruledLink struct {
	from, to harness.Server
	login    []nats.Option
	// deny changes the rule, so that it denies neverAllowed and the given subject, which may be neverAllowed too.
	deny func(subject string)
	// isForeign is set if one of the servers is a nats-server or an earlier release.
	isForeign bool
}

// checkChanges changes the rule of l several times while numbered messages flow in both directions.
func (l ruledLink) checkChanges(t *testing.T) {
	from, to := harness.Connect(t, l.from, l.login...), harness.Connect(t, l.to, l.login...)
	var numLeaks atomic.Int32
	countLeaks := func(m *nats.Msg) {
		if m.Subject == neverAllowed || string(m.Data) == "late" {
			numLeaks.Add(1)
		}
	}
	members := make(map[string]*atomic.Int32) // a queue group gets nothing unless its own interest has crossed
	for _, subject := range []string{ruledOne, ruledTwo, neverAllowed} {
		received := new(atomic.Int32)
		members[subject] = received
		subscribeFunc(t, to, subject, "q", func(m *nats.Msg) { countLeaks(m); received.Add(1) })
	}
	all := subscribeFunc(t, to, "ruled.*", "", countLeaks)
	stopThere := startNumberedFlow(t, l.from, l.to, l.login, "kept.there", ruledOne, ruledTwo, neverAllowed)
	stopBack := startNumberedFlow(t, l.to, l.from, l.login, "kept.back")
	before := linkIDsOf(t, l.from, l.to)

	for _, denied := range []string{ruledTwo, ruledOne, ruledTwo, ruledOne} {
		allowed := map[string]string{ruledOne: ruledTwo, ruledTwo: ruledOne}[denied]
		l.deny(denied)
		harness.Publish(t, from, denied, "late")
		harness.AwaitDelivery(t, from, to, "kept.mark")
		members[allowed].Store(0)
		harness.WaitUntil(t, "the new right works", func() bool { return members[allowed].Load() > 2*flowWindow })
		if !l.isForeign {
			harness.WaitUntil(t, "the interest is withdrawn", func() bool { return !harness.HasInterest(t, l.from, denied) })
		}
	}

	stopThere()
	stopBack()
	harness.WaitUntil(t, "all messages are handled", func() bool {
		n, _, _ := all.Pending()
		return n == 0
	})
	if n := numLeaks.Load(); n > 0 {
		t.Errorf("%d denied messages have crossed", n)
	}
	after := linkIDsOf(t, l.from, l.to) // a pool of routes may have grown
	if slices.ContainsFunc(before, func(id string) bool { return !slices.Contains(after, id) }) {
		t.Errorf("the links were %v and are %v", before, after)
	}
}

func subscribeFunc(t *testing.T, nc *nats.Conn, subject, queue string, handle nats.MsgHandler) *nats.Subscription {
	t.Helper()
	sub, err := nc.QueueSubscribe(subject, queue, handle)
	if err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, nc)
	return sub
}

// linkIDsOf returns a text for each leafnode and route connection of the servers, which a reconnect changes.
func linkIDsOf(t *testing.T, servers ...harness.Server) (ids []string) {
	t.Helper()
	for i, srv := range servers {
		var page struct {
			Leafs, Routes []struct{ ID, RID, Port uint64 }
		}
		harness.GetJSON(t, srv, "/leafz", &page)
		harness.GetJSON(t, srv, "/routez", &page)
		for _, link := range slices.Concat(page.Leafs, page.Routes) {
			ids = append(ids, fmt.Sprint(i, link))
		}
	}
	return ids
}

// flowWindow is the number of messages that a numbered flow keeps under way.
const flowWindow = 20

// startNumberedFlow publishes numbered messages on subject until stop is called. The test fails unless each arrives
// once and in order. Each is followed by a message on each of the other subjects.
func startNumberedFlow(t *testing.T, from, to harness.Server, login []nats.Option, subject string, others ...string) (stop func()) {
	t.Helper()
	sender, receiver := harness.Connect(t, from, login...), harness.Connect(t, to, login...)
	sub := harness.Subscribe(t, receiver, subject)
	harness.AwaitDelivery(t, sender, receiver, subject+".ready")
	var isStopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for sent, received := 0, 0; ; received++ {
			for ; sent-received < flowWindow && !isStopped.Load(); sent++ {
				sender.Publish(subject, []byte(strconv.Itoa(sent)))
				for _, other := range others {
					sender.Publish(other, nil)
				}
			}
			if received == sent {
				return
			}
			m, err := sub.NextMsg(10 * time.Second)
			if err != nil {
				t.Errorf("the flow on %s has lost message %d: %v", subject, received, err)
				return
			}
			if string(m.Data) != strconv.Itoa(received) {
				t.Errorf("the flow on %s has message %s, want %d", subject, m.Data, received)
				return
			}
		}
	})
	stop = func() {
		isStopped.Store(true)
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}
