package replica

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// A leader that is killed cannot end the pull requests that wait on it, so the next leader does. For that the
// leader sends its followers the reply subjects of pulls that have waited a while. It does so outside the log:
// nothing is written, and a quiesced group stays quiesced. What followers know may be stale, which is
// harmless: a client that is notified needlessly pulls once more. [JC-48] [JC-52]

const (
	// scanInterval is the time between two scans while pulls change. Followers hear of a pull that two scans
	// have seen, so never of those of a busy consumer.
	scanInterval = 100 * time.Millisecond
	// scanDelayPerPull is added to it for each pull that they know of, which bounds the traffic.
	scanDelayPerPull = time.Millisecond
	// remindInterval is how often an unchanged list is sent again: a follower may have restarted.
	remindInterval = 5 * time.Second
	// maxPulls and maxPullBytes bound the list for one stream.
	maxPulls     = 4096
	maxPullBytes = 256 << 10
)

var leadershipChange = []byte(api.HeaderVersion + " " + api.LeadershipChange + "\r\n\r\n")

// pulls holds the waiting pull requests that a replica has reported to others, or has received from its leader.
type pulls struct {
	timer    *time.Timer               // starts a scan
	changed  atomic.Bool               // since the last scan
	scanning atomic.Bool               // the timer or its scan is running
	toldAt   atomic.Pointer[time.Time] // nil if the followers know of no pulls
	told     catchup.Pulls             // owned by the goroutine that has set scanning

	mu    sync.Mutex // guards the field below
	heard catchup.Pulls
}

// watchPulls makes the stream's consumers report changes to their pulls.
func (rep *Replica) watchPulls() {
	rep.pulls.timer = time.AfterFunc(time.Hour, func() { rep.Stream.Env.Broker.Go("stream's pulls", rep.scanPulls) })
	rep.pulls.timer.Stop()
	rep.machine.WatchPulls(rep.pulls.noteChange)
}

// noteChange schedules a scan. For a busy consumer it only reads a flag.
func (p *pulls) noteChange() {
	if !p.changed.Load() {
		p.changed.Store(true)
		p.scheduleScan()
	}
}

func (p *pulls) scheduleScan() {
	if !p.scanning.Swap(true) {
		p.timer.Reset(scanInterval + time.Duration(len(p.told.Replies))*scanDelayPerPull)
	}
}

// isDue reports whether the followers are due for a reminder.
func (p *pulls) isDue() bool {
	at := p.toldAt.Load()
	return at != nil && time.Since(*at) >= remindInterval
}

// remindOfPulls schedules a scan if a reminder is due.
func (rep *Replica) remindOfPulls() {
	if rep.pulls.isDue() {
		rep.pulls.noteChange()
	}
}

// scanPulls sends the followers the list of waiting pulls, if it has changed or a reminder is due.
func (rep *Replica) scanPulls() {
	p := &rep.pulls
	now, size := catchup.Pulls{Term: p.told.Term}, 0 // a former leader has ended its pulls
	rep.awaitTurn(func() {
		now.Term = max(now.Term, rep.lead)
		p.changed.Store(rep.machine.EachLongPull(func(reply []byte) {
			if size += len(reply); size <= maxPullBytes && len(now.Replies) < maxPulls {
				now.Replies = append(now.Replies, reply)
			}
		}))
	})
	if rep.hasQuit() {
		return
	}
	slices.SortFunc(now.Replies, bytes.Compare)
	now.Replies = slices.CompactFunc(now.Replies, bytes.Equal)
	if !slices.EqualFunc(now.Replies, p.told.Replies, bytes.Equal) || len(now.Replies) > 0 && (now.Term != p.told.Term || p.isDue()) {
		p.told = now
		if p.toldAt.Store(nil); len(now.Replies) > 0 {
			p.toldAt.Store(new(time.Now()))
		}
		rep.askAboutPulls(&now, func([][]byte) {})
	}
	if p.scanning.Store(false); p.changed.Load() {
		p.scheduleScan()
	}
}

// askAboutPulls sends q to all reachable replicas concurrently, and calls answered with each response.
func (rep *Replica) askAboutPulls(q *catchup.Pulls, answered func(replies [][]byte)) {
	var asking group.Group
	for _, c := range rep.Progress() {
		if c.Gone {
			continue
		}
		asking.Go("ask about pulls", func() {
			var a catchup.Response
			if rep.opt.Ask(c.Server, &catchup.Request{Group: rep.opt.Group, Pulls: q}, &a) == nil {
				answered(a.Replies)
			}
		})
	}
	asking.Wait()
}

// serve records a leader's list of pulls or, for a Collect request, returns that of the previous leader.
func (p *pulls) serve(q *catchup.Pulls) (former [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case q.Collect && q.Term > p.heard.Term:
		former, p.heard = p.heard.Replies, catchup.Pulls{Term: q.Term}
	case !q.Collect && q.Term >= p.heard.Term:
		p.heard = *q
	}
	return former
}

// endFormerPulls ends the pulls that waited on the previous leader, so that their clients pull again, unless
// that leader has transferred leadership and ended them itself. It asks the other replicas too, since this one
// may have restarted. It runs on the stream's goroutine, once the consumers accept pulls.
func (rep *Replica) endFormerPulls(term uint64) {
	s, orderly := rep.Stream, rep.gate.isSuccessor()
	ended := make(map[string]bool)
	end := func(replies [][]byte) {
		for _, reply := range replies {
			if !orderly && !ended[string(reply)] && s.Env.Account.HasInterest(reply) {
				ended[string(reply)] = true
				s.SendNow(reply, nil, nil, leadershipChange, nil)
			}
		}
	}
	q := &catchup.Pulls{Term: term, Collect: true}
	end(rep.pulls.serve(q))
	s.Env.Broker.Go("stream's pulls", func() {
		rep.askAboutPulls(q, func(replies [][]byte) {
			if len(replies) > 0 {
				s.RunBetweenTurns(false, func() { end(replies) })
			}
		})
	})
}

// hasQuit reports whether the stream is stopping.
func (rep *Replica) hasQuit() bool {
	select {
	case <-rep.Stream.Quit():
		return true
	default:
		return false
	}
}
