package sandbox

// This file decides for which clients an advance of the clock waits.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream"
)

// workerStatus is the result of workers.check.
type workerStatus struct {
	awaited string // a client that is worth waiting for, or ""
	// hasUntracked is set if a recent delivery went to an MQTT session, or to a server outside the sandbox.
	hasUntracked bool
}

// beginAdvance starts an advance. Only one runs at a time.
func (ws *workers) beginAdvance() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.advance = &advanceLog{warnings: make(map[string]bool)}
}

// endAdvance returns the warnings of the advance, sorted.
func (ws *workers) endAdvance() []string {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	log := ws.advance
	ws.advance = nil
	return slices.Sorted(maps.Keys(log.warnings))
}

// warn adds a warning to the running advance.
func (ws *workers) warn(text string) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.advance.warnings[text] = true
}

// check compares what the streams' leaders expect with what the clients have done. It gives up on the clients that have
// had enough time, with a warning or an error.
func (ws *workers) check(leaders []*jetstream.ReplicaTimers) (status workerStatus, err error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, leader := range leaders {
		for _, o := range leader.Consumers {
			w := cmp.Or(ws.consumers[consumerKey{leader.Account, leader.Stream, o.Consumer}], ws.consumers[consumerKey{"", leader.Stream, o.Consumer}])
			if w == nil {
				status.hasUntracked = status.hasUntracked || o.ExpectsAckSoon
				continue
			}
			awaited, hasUntracked := ws.checkResponsesLocked(w, o.Unacked)
			if awaited == nil && ws.awaitsPullLocked(w, o) {
				awaited = w.last
			}
			if awaited != nil {
				status.awaited = fmt.Sprintf("%s, a worker of %v", awaited.server.describeClient(awaited.conn), w)
			}
			status.hasUntracked = status.hasUntracked || (hasUntracked && o.ExpectsAckSoon)
		}
	}
	return status, ws.advance.failure
}

// checkResponsesLocked returns a delivery whose response is worth waiting for, if any, and reports whether a delivery
// has reached no client of the sandbox.
func (ws *workers) checkResponsesLocked(w *worker, unacked []acksubject.Numbers) (awaited *trackedDelivery, hasUntracked bool) {
	missed := 0
	for _, t := range unacked {
		d := ws.deliveries[deliveryKey{w, t.StreamSeq}]
		if d == nil || d.count != t.Deliveries {
			hasUntracked = true
			continue
		}
		if d.answered || d.withheld || !d.isListening() {
			continue
		}
		longest := ws.responseTimeout * (maxResponseTimeout / baseResponseTimeout)
		timeout := min(max(ws.responseTimeout, latencyFactor*w.latency), longest) >> max(w.missedAcks, d.ignored)
		if d.isProven {
			timeout = longest
		}
		if !d.gaveUp && time.Since(w.busySince(d)) < timeout {
			awaited = d
			continue
		}
		if d.gaveUp && d.gaveUpIn == ws.advance {
			continue
		}
		client := d.server.describeClient(d.conn)
		if !d.gaveUp {
			missed = 1
		}
		if !d.gaveUp && d.isProven {
			ws.advance.failure = fmt.Errorf("%w: waited %v for %s to respond to delivery %d of message %d of %v",
				ErrSlowWorker, timeout, client, d.count, t.StreamSeq, w)
		}
		d.gaveUp, d.gaveUpIn = true, ws.advance
		ws.advance.warnings[fmt.Sprintf("the clock went on without a response from %s to a delivery of %v", client, w)] = true
	}
	w.missedAcks += missed
	return awaited, hasUntracked
}

// awaitsPullLocked reports whether the consumer's last client is likely to send the pull request that a message needs.
func (ws *workers) awaitsPullLocked(w *worker, o jetstream.Outstanding) bool {
	// A delivery since the wait began shows that a pull request has come and gone.
	if hasPulled := w.starvedIn == ws.advance && w.last.at.After(w.starvedAt); hasPulled || o.HasPulls {
		w.starvedIn, w.missedPulls = nil, 0
	}
	if !o.NeedsPull || !w.last.isListening() {
		return false
	}
	if w.starvedIn != ws.advance {
		w.starvedIn = ws.advance
		w.starvedAt = time.Now()
		w.gaveUpPull = false
	}
	if !w.gaveUpPull && time.Since(w.starvedAt) >= ws.responseTimeout>>w.missedPulls {
		w.gaveUpPull = true
		w.missedPulls++
		ws.advance.warnings[fmt.Sprintf("the clock went on without a pull request from %s for %v", w.last.server.describeClient(w.last.conn), w)] = true
	}
	return !w.gaveUpPull
}
