package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/midge-nats/midge/test/faults/outages"
)

// This file models how the other client libraries pull, with their defaults: nats.java 2.26, nats.js 3.4, nats-py,
// nats-jetstream and nats.c of mid-2026, nats.net 3.1 and nats.rs 0.49. A model keeps only what decides whether a
// worker goes on.

const (
	// usualExpiry and usualHeartbeat are the defaults of most libraries.
	usualExpiry    = 30 * time.Second
	usualHeartbeat = 15 * time.Second
	// shortExpiry is the default of nats-py, and what the workers choose where a library has none.
	shortExpiry = 5 * time.Second
	// fetchBatch is the size of a worker's fetch.
	fetchBatch = 3
	// pythonReconnectWait precedes each reconnect of nats-core, with its jitter. The other libraries try the next
	// server at once.
	pythonReconnectWait = 2200 * time.Millisecond
)

var libraries = []outages.Activity{
	continuous("java-consume", consumeAsJava),
	continuous("js-consume", consumeAsJS),
	continuous("python-messages", consumeAsPython),
	continuous("c-async", consumeAsC),
	continuous("net-consume", consumeAsNet),
	continuous("rust-messages", consumeAsRust),
	repeated("java-fetch", fetcher{expiry: usualExpiry, heartbeat: usualHeartbeat, ignores: isServerShutdown}.fetch),
	repeated("js-fetch", fetcher{expiry: usualExpiry, heartbeat: usualHeartbeat, pullsAtReconnect: true}.fetch),
	repeated("python-fetch", fetcher{expiry: shortExpiry}.fetch),
	repeated("net-fetch", fetcher{expiry: usualExpiry, heartbeat: usualHeartbeat, ignores: arrival.isLeadershipChange}.fetch),
	repeated("rust-batch", fetcher{expiry: shortExpiry}.fetch),
	repeated("nats-py-fetch", fetchOneAsNatsPy),
	repeated("c-fetch", fetchAsC),
}

// reconnectWaits has the activities whose library waits before it reconnects. A restart may cost them that much more.
var reconnectWaits = map[string]time.Duration{"python-messages": pythonReconnectWait, "python-fetch": pythonReconnectWait}

// librarySeedsInCI are SIGTERM and a kill, for clients of the cluster.
var librarySeedsInCI = []uint64{6, 7}

// TestOutagesOfOtherLibraries is TestOutages for the models.
func TestOutagesOfOtherLibraries(t *testing.T) { runOutages(t, librarySeedsInCI, libraries) }

// continuous returns an activity whose library pulls by itself. consume returns when the library gives up.
func continuous(name string, consume func(*worker) error) outages.Activity {
	return outages.Activity{Name: name, Start: func(c *outages.Client) error {
		w, err := newWorker(c)
		if err == nil {
			go func() { c.Report(fmt.Errorf("the worker has ended: %w", consume(w))) }()
		}
		return err
	}}
}

// repeated returns an activity whose application calls fetch in a loop.
func repeated(name string, fetch func(*worker) error) outages.Activity {
	return outages.Activity{Name: name, Start: func(c *outages.Client) error {
		w, err := newWorker(c)
		if err == nil {
			c.Receive(func() error { return fetch(w) })
		}
		return err
	}}
}

// consumeAsJava tops its count up when a quarter is used. It pulls after every status with counts, if only for one
// message, and after no other. It ignores a reconnect, and takes a new inbox after three missed heartbeats.
func consumeAsJava(w *worker) error {
	const batch, threshold = 500, 375
	pending := 0
	topUp := func() {
		n := max(1, batch-pending)
		pending += n
		w.send(pull{Batch: n, Expires: usualExpiry, Heartbeat: usualHeartbeat})
	}
	w.openInbox(true)
	topUp()
	for {
		switch a := w.await(3 * usualHeartbeat); {
		case a.code == gotClosed:
			return a.toError()
		case a.code == gotMessage:
			pending--
			if pending < threshold {
				topUp()
			}
		case a.code == gotNothing:
			w.openInbox(true)
			pending = 0
			topUp()
		case a.hasCounts:
			pending = max(0, pending-a.left)
			topUp()
		}
	}
}

// consumeAsJS tops its count up when a quarter is used, but does not look at it after a 409. After a reconnect or two
// missed heartbeats, it asks for the consumer's info and then for a whole batch.
func consumeAsJS(w *worker) error {
	const batch, threshold = 100, 75
	pending := 0
	w.openInbox(false)
	for isDue := true; ; {
		if isDue && pending <= threshold {
			w.send(pull{Batch: batch - pending, Expires: usualExpiry, Heartbeat: usualHeartbeat})
			pending = batch
		}
		a := w.await(2 * usualHeartbeat)
		pending -= a.left
		isDue = a.code != 409 && a.code != 100
		switch a.code {
		case gotClosed, 400:
			return a.toError()
		case gotMessage:
			pending = max(0, pending-1)
		case gotReconnect, gotNothing:
			_, err := w.countWaiting()
			if err == nil {
				pending = 0
			}
		}
	}
}

// consumeAsPython is nats-jetstream. It asks for a whole batch when half is used, and after each 404, 408 or 409. Any
// other status ends it. It has no heartbeats, and ignores a reconnect.
func consumeAsPython(w *worker) error {
	const batch, threshold = 100, 50
	pending := 0
	w.openInbox(false)
	for isDue := false; ; {
		if isDue || pending < threshold {
			w.send(pull{Batch: batch, Expires: usualExpiry})
			pending += batch
		}
		a := w.await(forever)
		isDue = a.isEnd()
		switch a.code {
		case gotReconnect, gotNothing, 100:
		case gotMessage:
			pending--
		case 404:
			pending = 0
		case 408, 409:
			pending = max(0, pending-a.left)
		default:
			return a.toError()
		}
	}
}

// consumeAsC is js_PullSubscribeAsync. Its pull never expires and has no heartbeats. It sends the next one when the
// last has been served in full. Any status that ends the latest pull ends the worker.
func consumeAsC(w *worker) error {
	const batch = 128
	pending := 0
	w.openInbox(true)
	for {
		if pending == 0 {
			w.send(pull{Batch: batch})
			pending = batch
		}
		switch a := w.await(forever); {
		case a.code == gotMessage:
			pending--
		case a.code == gotClosed, a.isEnd() && a.subject == w.inbox:
			return a.toError()
		}
	}
}

// consumeAsNet tops its count up when half is used. After a change of leader or a 503 it takes the whole batch for
// pending, without a pull, and so waits for two heartbeats. A reconnect changes nothing above the threshold.
func consumeAsNet(w *worker) error {
	const batch, threshold = 1000, 500
	pending := 0
	w.openInbox(false)
	for {
		if pending <= threshold {
			w.send(pull{Batch: batch - pending, Expires: usualExpiry, Heartbeat: usualHeartbeat})
			pending = batch
		}
		switch a := w.await(2 * usualHeartbeat); {
		case a.code == gotClosed:
			return a.toError()
		case a.code == gotMessage:
			pending--
		case a.code == gotNothing:
			pending = 0
		case a.isLeadershipChange(), a.code == 503:
			pending = batch
		default:
			pending = max(0, pending-a.left)
		}
	}
}

// consumeAsRust asks for a whole batch when half is used. A 408 or 409 without counts stands for one batch. It also
// pulls when the last pull is overdue, and after a reconnect, but starts its count anew only if the consumer then has
// no waiting pull.
func consumeAsRust(w *worker) error {
	const batch, overdueAge = 200, usualExpiry + 5*time.Second
	var pulledAt time.Time
	pending := 0
	w.openInbox(false)
	for isDue := false; ; {
		if isDue || pending <= batch/2 {
			w.send(pull{Batch: batch, Expires: usualExpiry, Heartbeat: usualHeartbeat})
			pending += batch
			pulledAt = time.Now()
		}
		a := w.await(overdueAge - time.Since(pulledAt))
		isDue = a.code == gotReconnect || a.code == gotNothing
		switch {
		case a.code == gotClosed:
			return a.toError()
		case a.code == gotMessage:
			pending--
		case a.code == gotNothing:
			pending = 0
		case a.code == gotReconnect:
			waiting, err := w.countWaiting()
			if err == nil && waiting == 0 {
				pending = 0
			}
		case a.hasCounts:
			pending = max(0, pending-a.left)
		case a.code == 408, a.code == 409:
			pending = max(0, pending-batch)
		case a.isEnd():
			w.Report(a.toError())
		}
	}
}

// fetcher is a fetch with an inbox of its own, which ends with its batch, a status or its expiry.
type fetcher struct {
	expiry, heartbeat time.Duration
	ignores           func(arrival) bool // nil, or tells the statuses after which the fetch waits on
	pullsAtReconnect  bool               // for a whole batch, after it has asked for the consumer's info
}

func isServerShutdown(a arrival) bool { return a.description == "Server Shutdown" }

func (f fetcher) fetch(w *worker) error {
	request, deadline := pull{Batch: fetchBatch, Expires: f.expiry, Heartbeat: f.heartbeat}, time.Now().Add(f.expiry)
	w.openInbox(false)
	defer w.closeInbox()
	w.send(request)
	for pending := fetchBatch; pending > 0; {
		switch a := w.await(time.Until(deadline)); {
		case a.code == gotMessage:
			pending--
		case a.code == gotReconnect && f.pullsAtReconnect:
			_, err := w.countWaiting()
			if err == nil {
				pending -= w.takeQueued(pending)
			}
			if err == nil && pending > 0 {
				w.send(request)
				pending = fetchBatch
			}
		case a.code == gotReconnect, a.code == 100, f.ignores != nil && f.ignores(a):
		default:
			return a.toError()
		}
	}
	return nil
}

// fetchOneAsNatsPy keeps its inbox, and takes what an earlier call has left there. After a 404, 408 or 409 it waits for
// its timeout.
func fetchOneAsNatsPy(w *worker) error {
	if w.sub == nil {
		w.openInbox(false)
	}
	if w.takeQueued(1) > 0 {
		return nil
	}
	w.send(pull{Batch: 1, Expires: shortExpiry - 100*time.Microsecond})
	for deadline := time.Now().Add(shortExpiry); ; {
		switch a := w.await(time.Until(deadline)); a.code {
		case gotMessage:
			return nil
		case gotReconnect, 100, 404, 408, 409:
		default:
			return a.toError()
		}
	}
}

// fetchAsC is natsSubscription_Fetch. It keeps its inbox, and first asks for what is there without waiting. It ignores
// the statuses of earlier calls.
func fetchAsC(w *worker) error {
	if w.sub == nil {
		w.openInbox(true)
	}
	got, deadline := w.takeQueued(fetchBatch), time.Now().Add(shortExpiry)
	if got < fetchBatch {
		w.send(pull{Batch: fetchBatch - got, Expires: shortExpiry, NoWait: fetchBatch-got > 1})
	}
	for got < fetchBatch {
		switch a := w.await(time.Until(deadline)); {
		case a.code == gotMessage:
			got++
		case a.code == gotReconnect, a.code == 100, a.isEnd() && a.subject != w.inbox:
		case got > 0:
			return nil
		case a.code == 404:
			w.send(pull{Batch: fetchBatch, Expires: time.Until(deadline)})
		default:
			return a.toError()
		}
	}
	return nil
}
