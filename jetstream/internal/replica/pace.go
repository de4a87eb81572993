package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// A server that stops transfers all its streams at once. This file keeps those transfers from slowing each other down.
// [JC-127]

// maxOutgoingTransfers is how many streams of a server hold messages back at a time. The others go on serving
// meanwhile, even if the server's time runs out: on a busy machine, more transfers at once would only time out
// together.
const maxOutgoingTransfers = 128

// transferPacer is shared by the leadership transfers of a server. Its zero value is ready to use.
type transferPacer struct {
	isClosed atomic.Bool // the server is shutting down, and could not finish another transfer

	mu       sync.Mutex    // guards the fields below
	outgoing chan struct{} // a semaphore; nil until it is needed
	// nextTrips has an entry while a round trip is under way. Its value is closed when the round trip after that one
	// ends, and is nil while nobody waits for it.
	nextTrips map[roundTrip]chan struct{}
	serials   map[*core.Account]chan struct{} // the recent results of joinSerials
}

// roundTrip describes a PING on all links that carry an account's messages.
type roundTrip struct {
	account *core.Account
	timeout time.Duration
}

// admit waits until an outgoing transfer may begin, and returns the function to call when it has ended. The result is
// nil if stop is closed first, or if the pacer has been closed.
func (p *transferPacer) admit(stop <-chan struct{}) (release func()) {
	p.mu.Lock()
	if p.outgoing == nil {
		p.outgoing = make(chan struct{}, maxOutgoingTransfers)
	}
	outgoing := p.outgoing
	p.mu.Unlock()
	select {
	case outgoing <- struct{}{}:
	case <-stop:
		return nil
	}
	if p.isClosed.Load() {
		<-outgoing
		return nil
	}
	return func() { <-outgoing }
}

// join returns a channel that is closed at the end of a round trip that begins after the call. All callers share it.
func (p *transferPacer) join(trip roundTrip) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	next, isRunning := p.nextTrips[trip]
	if next == nil {
		next = make(chan struct{})
	}
	if p.nextTrips == nil {
		p.nextTrips = make(map[roundTrip]chan struct{})
	}
	p.nextTrips[trip] = next
	if !isRunning {
		trip.account.Broker().Go("streams ping routes", func() {
			for done := p.takeNext(trip); done != nil; done = p.takeNext(trip) {
				trip.account.PingRoutesAndHubsAndWait(trip.timeout)
				close(done)
			}
		})
	}
	return next
}

// takeNext returns the channel of the next round trip, or nil if nobody waits for one.
func (p *transferPacer) takeNext(trip roundTrip) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.nextTrips[trip]
	if next == nil {
		delete(p.nextTrips, trip)
	} else {
		p.nextTrips[trip] = nil
	}
	return next
}

// serialsRenewal is the age at which a request for serial numbers is repeated. The rest of its lifetime is for a
// transfer.
const serialsRenewal = time.Second

// joinSerials asks the servers to number an account's messages, unless that has just been done for another stream. The
// result is closed when the messages that were sent without a number have arrived.
func (p *transferPacer) joinSerials(acc *core.Account) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if done := p.serials[acc]; done != nil {
		return done
	}
	if p.serials == nil {
		p.serials = make(map[*core.Account]chan struct{})
	}
	done := make(chan struct{})
	p.serials[acc] = done
	time.AfterFunc(serialsRenewal, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.serials, acc)
	})
	acc.Broker().Go("streams request serials", func() {
		defer close(done)
		acc.RequestSerialsAndWait(serialsTimeout)
	})
	return done
}

// pacer returns the transferPacer of the replica's server.
func (rep *Replica) pacer() *transferPacer {
	if r := rep.registry.Load(); r != nil {
		return &r.transfers
	}
	return new(transferPacer)
}

// pingRoutes waits for a round trip on the routes and the connections to hubs. The other servers then know this
// server's subscriptions and have got its deliveries, and this server has got what they had sent before.
func (rep *Replica) pingRoutes(timeout time.Duration) {
	rep.awaitSignal(rep.pacer().join(roundTrip{rep.Stream.Env.Account, timeout}), nil)
}

// pingLinks is pingRoutes for a step of a transfer from or to the given server. It includes the gateways if that server
// is in another cluster.
func (rep *Replica) pingLinks(other string) {
	rep.pingRoutes(routeTimeout)
	if !rep.isInCluster(other) {
		rep.Stream.Env.Account.AwaitInterestInOtherClusters()
	}
}
