package replica

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// A leader that is killed cannot report the loss of the pull requests that are waiting on it. The client's server
// notices it (package failover), unless it has died too or has no JetStream. For those cases the next leader reports it
// as well. To make this possible, the leader sends its followers what is left of the waiting pulls. It sends that
// outside the Raft log, so nothing is written to disk and a quiesced group stays quiesced. A follower's list may be
// stale. It counts only if the client has changed servers; otherwise its server has the true counts. [JC-48] [JC-52]

const (
	// promptScanDelay is the time between a new pull and the scan that reports it, if the budgets allow a prompt scan.
	// On average, a stream may have one every streamScanCost, and a server one every serverScanCost. Each may save up
	// for scanBurst.
	promptScanDelay = time.Millisecond
	streamScanCost  = 10 * time.Millisecond
	serverScanCost  = 2 * time.Millisecond
	scanBurst       = 500 * time.Millisecond
	// pullsPerScanCost is the length of a list of pulls that doubles the cost of a prompt scan.
	pullsPerScanCost = 64
	// scanInterval is the time between two other scans of the waiting pulls, while they keep changing. Those report a
	// pull only after two scans have seen it, so most of the short-lived pulls of a busy consumer are never reported.
	scanInterval = 100 * time.Millisecond
	// scanDelayPerPull is added to scanInterval for each pull request in the last list sent to the followers. A long
	// list is thus sent less often.
	scanDelayPerPull = time.Millisecond
	// pullResendInterval is how often an unchanged list of pulls is sent again, in case a follower has lost the list in
	// a restart.
	pullResendInterval = 5 * time.Second
	// maxPulls and maxPullBytes limit the list of pulls that is reported for one stream.
	maxPulls     = 4096
	maxPullBytes = 256 << 10
)

// pullTracker tracks the waiting pull requests that a replica has reported to its followers, or has received from its
// leader.
type pullTracker struct {
	timer       *time.Timer // starts a scan
	changed     atomic.Bool // the pulls have changed since the last scan
	isPrompt    atomic.Bool // the next scan starts after promptScanDelay, to report a new pull
	budget      rate.Bucket
	numReported atomic.Int64              // the length of reported.ReplySubjects
	scanning    atomic.Bool               // a scan is scheduled or running
	reportedAt  atomic.Pointer[time.Time] // when the pulls were last reported; nil if that list was empty
	reported    catchup.WaitingPulls      // the last list sent to the followers; only the running scan may use it
	rests       map[string]pullmsg.Rest   // of reported, by reply subject

	mu         sync.Mutex           // guards the fields below
	received   catchup.WaitingPulls // the last list received from the leader
	receivedAt mono.Time
}

// startTrackingWaitingPulls makes the stream's consumers report changes to their pulls.
func (rep *Replica) startTrackingWaitingPulls() {
	rep.pulls.timer = time.AfterFunc(time.Hour, func() { rep.Stream.Env.Broker.Go("stream's pulls", rep.sendWaitingPullsIfDue) })
	rep.pulls.timer.Stop()
	rep.stateMachine.OnWaitingPullsChanged(func(isNew bool) {
		if isNew {
			rep.hastenScan()
		}
		rep.pulls.markChanged()
	})
}

// hastenScan makes the next scan a prompt one, if the budgets allow it. Nobody else knows of a pull whose client is
// connected to this server. [JC-143]
func (rep *Replica) hastenScan() {
	p := &rep.pulls
	if p.isPrompt.Load() {
		return
	}
	now, registry := mono.Now(), rep.registry.Load()
	if p.budget.Level(now) > scanBurst || (registry != nil && registry.promptScans.Level(now) > scanBurst) {
		return
	}
	weight := time.Duration(1 + p.numReported.Load()/pullsPerScanCost)
	p.budget.Add(now, weight*streamScanCost)
	if registry != nil {
		registry.promptScans.Add(now, weight*serverScanCost)
	}
	p.isPrompt.Store(true)
	if p.timer.Stop() {
		p.timer.Reset(promptScanDelay)
	}
}

// markChanged records that the waiting pulls have changed, and schedules a scan. If a change is already recorded, as is
// usual for a busy consumer, the call costs only an atomic load.
func (p *pullTracker) markChanged() {
	if !p.changed.Load() {
		p.changed.Store(true)
		p.scheduleScan()
	}
}

// scheduleScan starts the timer for the next scan, unless one is scheduled or running. Without a new pull to report,
// a longer list waits longer, because it costs more to send.
func (p *pullTracker) scheduleScan() {
	if p.scanning.Swap(true) {
		return
	}
	if p.isPrompt.Load() {
		p.timer.Reset(promptScanDelay)
	} else {
		p.timer.Reset(scanInterval + time.Duration(p.numReported.Load())*scanDelayPerPull)
	}
}

// isResendDue reports whether pullResendInterval has passed since a nonempty list of pulls was last sent to the
// followers.
func (p *pullTracker) isResendDue() bool {
	at := p.reportedAt.Load()
	return at != nil && time.Since(*at) >= pullResendInterval
}

// hasGrown reports whether an inbox asks for more than the followers know. They must learn that at once. A library that
// counts its pending messages would wait for the difference forever.
func (p *pullTracker) hasGrown(rests map[string]pullmsg.Rest) bool {
	for reply, rest := range rests {
		if !p.rests[reply].Request.Size().Covers(rest.Request.Size()) {
			return true
		}
	}
	return false
}

// schedulePullListResendIfDue schedules a scan if it is time to send the list of pulls to the followers again.
func (rep *Replica) schedulePullListResendIfDue() {
	if rep.pulls.isResendDue() {
		rep.pulls.markChanged()
	}
}

// sendWaitingPullsIfDue sends the followers the list of waiting pulls, if the list has changed or is due to be sent
// again.
func (rep *Replica) sendWaitingPullsIfDue() {
	p := &rep.pulls
	// A replica that no longer leads has no term of its own. It uses the term of its last report, so that it can still
	// tell the others that no pulls are waiting any more.
	now, size := catchup.WaitingPulls{Term: p.reported.Term}, 0
	rests := make(map[string]pullmsg.Rest)
	rep.runBetweenTurnsAndWait(func() {
		now.Term = max(now.Term, rep.streamTerm)
		p.changed.Store(rep.stateMachine.EachLongWaitingPull(p.isPrompt.Swap(false), func(rest pullmsg.Rest) {
			size += len(rest.Reply)
			if size <= maxPullBytes && len(rests) < maxPulls {
				rests[string(rest.Reply)] = rests[string(rest.Reply)].Join(rest)
			}
		}))
	})
	if rep.isStopping() {
		return
	}
	for _, reply := range slices.Sorted(maps.Keys(rests)) {
		now.ReplySubjects = append(now.ReplySubjects, rests[reply].Reply)
	}
	mustSend := !slices.EqualFunc(now.ReplySubjects, p.reported.ReplySubjects, bytes.Equal)
	if !mustSend && len(now.ReplySubjects) > 0 {
		mustSend = now.Term != p.reported.Term || p.isResendDue() || p.hasGrown(rests)
	}
	if mustSend {
		now.Rests = encodeRests(now.ReplySubjects, rests)
		p.reported, p.rests = now, rests
		p.numReported.Store(int64(len(now.ReplySubjects)))
		p.reportedAt.Store(nil)
		if len(now.ReplySubjects) > 0 {
			p.reportedAt.Store(new(time.Now()))
		}
		rep.broadcastWaitingPulls(&now, func(*catchup.Response) {})
	}
	p.scanning.Store(false)
	if p.changed.Load() {
		p.scheduleScan()
	}
}

// encodeRests returns the rests of as many of the first reply subjects as fit into maxPullBytes.
func encodeRests(replies [][]byte, rests map[string]pullmsg.Rest) (list []json.RawMessage) {
	size := 0
	for _, reply := range replies {
		text, _ := json.Marshal(rests[string(reply)]) // it has only numbers and strings
		size += len(text)
		if size > maxPullBytes {
			break
		}
		list = append(list, text)
	}
	return list
}

// broadcastWaitingPulls sends q to all reachable replicas concurrently, passes each response to the
// callback, and waits until all requests have finished.
func (rep *Replica) broadcastWaitingPulls(q *catchup.WaitingPulls, onResponse func(*catchup.Response)) {
	var asking group.Group
	for _, c := range rep.Progress() {
		if c.Unreachable {
			continue
		}
		asking.Go("ask about pulls", func() {
			var a catchup.Response
			if rep.opt.SendRequest(c.Server, &catchup.Request{Group: rep.opt.Group, Pulls: q}, &a) == nil {
				onResponse(&a)
			}
		})
	}
	asking.Wait()
}

// handleLeaderRequest handles the leader's request about waiting pulls. Normally it saves the list that q carries. If
// q.Collect is set, it instead returns the list that the previous leader sent.
func (p *pullTracker) handleLeaderRequest(q *catchup.WaitingPulls) *catchup.Response {
	a := new(catchup.Response)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case q.Collect && q.Term > p.received.Term:
		a.PullReplySubjects, a.PullRests = p.received.ReplySubjects, p.received.Rests
		a.PullsAge = mono.Since(p.receivedAt)
		p.received = catchup.WaitingPulls{Term: q.Term}
	case !q.Collect && q.Term >= p.received.Term:
		p.received, p.receivedAt = *q, mono.Now()
	}
	return a
}

// endPreviousLeaderPulls reports the loss of the pull requests that were waiting on the previous leader.
// This replica may have lost its list of those pulls in a restart, so the other replicas' lists are used too.
// It is not called after a complete leadership transfer. The method runs on the stream's goroutine, once the consumers
// accept pulls.
func (rep *Replica) endPreviousLeaderPulls(term uint64) {
	s := rep.Stream
	ended := make(map[string]bool)
	end := func(a *catchup.Response) {
		for i, reply := range a.PullReplySubjects {
			var rest pullmsg.Rest
			if i >= len(a.PullRests) || json.Unmarshal(a.PullRests[i], &rest) != nil {
				rest = pullmsg.Rest{Reply: reply}
			}
			rest.Request.Shorten(a.PullsAge)
			if !ended[string(reply)] {
				ended[string(reply)] = true
				s.ReportLostPull(rest)
			}
		}
	}
	q := &catchup.WaitingPulls{Term: term, Collect: true}
	end(rep.pulls.handleLeaderRequest(q))
	s.Env.Broker.Go("stream's pulls", func() {
		rep.broadcastWaitingPulls(q, func(a *catchup.Response) {
			if len(a.PullReplySubjects) > 0 {
				s.RunBetweenTurns(false, func() { end(a) })
			}
		})
	})
}

// isStopping reports whether the stream is stopping.
func (rep *Replica) isStopping() bool {
	select {
	case <-rep.Stream.Stopping():
		return true
	default:
		return false
	}
}
