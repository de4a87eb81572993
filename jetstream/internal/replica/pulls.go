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

// A leader that is killed cannot tell the pulls that wait on it to ask again, so the next one does. For
// that the leader tells its followers the reply subjects of pulls that have waited a while. It does so
// beside the log: nothing is written, and a group at rest stays so. What followers know may be out of date,
// which does no harm: a client that is told in vain pulls once more. [JC-48] [JC-52]

const (
	// lookInterval is the time between two looks at pulls that change. Followers hear of a pull that two
	// looks have seen, so never of those of a busy consumer.
	lookInterval = 100 * time.Millisecond
	// lookPerPull is added to it for each pull that they know of, which bounds the traffic.
	lookPerPull = time.Millisecond
	// remindInterval is how often they are told the same again: one may have restarted.
	remindInterval = 5 * time.Second
	// maxPulls and maxPullBytes bound what they are told for one stream.
	maxPulls     = 4096
	maxPullBytes = 256 << 10
)

var leadershipChange = []byte(api.HeaderVersion + " " + api.LeadershipChange + "\r\n\r\n")

// pulls is what a copy has told others, or has heard, of the pulls that wait.
type pulls struct {
	timer   *time.Timer               // begins a look
	changed atomic.Bool               // since the last look
	looking atomic.Bool               // the timer runs, or its look does
	toldAt  atomic.Pointer[time.Time] // nil if the followers know of none
	told    catchup.Pulls             // owned by whoever has set looking

	mu    sync.Mutex // guards the field below
	heard catchup.Pulls
}

// watchPulls has the stream's consumers report their pulls.
func (rep *Replica) watchPulls() {
	rep.pulls.timer = time.AfterFunc(time.Hour, func() { rep.Stream.Env.Broker.Go("stream's pulls", rep.lookAtPulls) })
	rep.pulls.timer.Stop()
	rep.machine.WatchPulls(rep.pulls.noteChange)
}

// noteChange arranges for a look. For a busy consumer it only reads a flag.
func (p *pulls) noteChange() {
	if !p.changed.Load() {
		p.changed.Store(true)
		p.scheduleLook()
	}
}

func (p *pulls) scheduleLook() {
	if !p.looking.Swap(true) {
		p.timer.Reset(lookInterval + time.Duration(len(p.told.Replies))*lookPerPull)
	}
}

// isDue reports whether the followers have not been reminded for long.
func (p *pulls) isDue() bool {
	at := p.toldAt.Load()
	return at != nil && time.Since(*at) >= remindInterval
}

// remindOfPulls arranges for a look if a reminder is due.
func (rep *Replica) remindOfPulls() {
	if rep.pulls.isDue() {
		rep.pulls.noteChange()
	}
}

// lookAtPulls tells the followers which pulls wait, unless they know.
func (rep *Replica) lookAtPulls() {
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
	if p.looking.Store(false); p.changed.Load() {
		p.scheduleLook()
	}
}

// askAboutPulls asks all other copies that can be reached at once, and calls answered with each answer.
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

// answer notes what a leader tells, and returns what the one before has told if that is asked for.
func (p *pulls) answer(q *catchup.Pulls) (former [][]byte) {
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

// endFormerPulls tells the pulls that waited on the leader before to ask again, unless that one has
// handed over and told them itself. It asks the other copies too, since this one may have restarted.
// It runs on the stream's goroutine, once the consumers take pulls.
func (rep *Replica) endFormerPulls(term uint64) {
	s, orderly := rep.Stream, rep.gate.isTakingOver()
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
	end(rep.pulls.answer(q))
	s.Env.Broker.Go("stream's pulls", func() {
		rep.askAboutPulls(q, func(replies [][]byte) {
			if len(replies) > 0 {
				s.RunBetweenTurns(false, func() { end(replies) })
			}
		})
	})
}

// hasQuit reports whether the stream is to end.
func (rep *Replica) hasQuit() bool {
	select {
	case <-rep.Stream.Quit():
		return true
	default:
		return false
	}
}
