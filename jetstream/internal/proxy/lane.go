package proxy

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

const (
	// tickInterval is how often the retry loop runs.
	tickInterval = 10 * time.Millisecond
	// maxRetryDelay limits the delay between two searches for an executor. It doubles from tickInterval.
	maxRetryDelay = 80 * time.Millisecond
	// checkInterval is how long a proxy waits for a result before it sends the attempt again, and asks whether another
	// server is responsible. It waits for busyCheckInterval if the server replies to other requests.
	checkInterval     = 250 * time.Millisecond
	busyCheckInterval = time.Second
	// maxSearch is how long a proxy looks for an executor.
	maxSearch = rpc.Timeout
	// maxWait is how long a proxy waits for an executor that is online.
	maxWait = 30 * time.Second
	// maxSlowWait replaces maxWait while the executor still replies, or its replies are on their way. Only the client
	// knows how long it is willing to wait, and giving up a change would leave it without any response; see
	// call.mustStaySilent.
	maxSlowWait = 10 * time.Minute
	// maxSettleWait is how long a proxy waits for an executor if it can derive the response from the meta group.
	maxSettleWait = 2 * time.Second
	// maxAdoptionWait is the age up to which a change may turn to a newer stream of the same name. [JC-24]
	maxAdoptionWait = time.Second
	// window is the maximum number of pending attempts in a lane.
	window = 512
)

// lane holds the open requests of one caller about one stream. Only the first, the head, looks for an executor. The
// others follow it there without waiting for its result, and the executor keeps them in order; see Attempt.After.
type lane struct {
	proxy      *Proxy
	key        laneKey
	calls      []*call
	view       View      // the latest that another server has sent
	progressAt time.Time // when a responsible server last finished a request
	search
}

// search is the state of the head's search for an executor.
type search struct {
	isActive  bool     // the other requests wait for the head
	guessedAt *View    // the view for which the guessed server has been tried
	volunteer string   // the server with the highest rank among the replies to the latest query
	rank      Rank     // of volunteer
	placement []string // the servers that the meta leader has chosen for the stream that the head creates
	retryAt   time.Time
	delay     time.Duration
}

// waited returns how long a request has been without an executor. Time in a backlog that moves does not count.
func (l *lane) waited(c *call, now time.Time) time.Duration {
	return min(now.Sub(c.arrivedAt), now.Sub(l.progressAt))
}

// advance sends whatever is due.
func (l *lane) advance(now time.Time) {
	for len(l.calls) > 0 {
		head := l.calls[0]
		if l.isDue(head, now) {
			l.advanceHead(head, now)
		}
		if len(l.calls) > 0 && l.calls[0] == head {
			l.sendFollowers(now)
			return
		}
	}
	delete(l.proxy.lanes, l.key)
}

// isDue reports whether something must be done for the head.
func (l *lane) isDue(c *call, now time.Time) bool {
	switch {
	case !c.isPending():
		return !now.Before(l.retryAt)
	case c.mayBeLost, l.volunteer != "" && l.volunteer != c.server:
		return true
	}
	silence := min(now.Sub(c.sentAt), now.Sub(l.progressAt))
	if silence < checkInterval {
		return false
	}
	isBusy := !l.isActive && now.Sub(l.proxy.contacts[c.server].heardAt) < checkInterval
	return !isBusy || silence >= busyCheckInterval
}

// advanceHead sends an attempt or a query for the head, or gives it up.
func (l *lane) advanceHead(c *call, now time.Time) {
	if c.isPending() && !l.proxy.isReachable(c.server, now) {
		c.abandon()
		l.volunteer = ""
	}
	v, waited := l.latestView(c, now), l.waited(c, now)
	isAdopted := c.adopt(&v, waited)
	hasOtherExecutor := isAdopted && l.volunteer != "" && l.volunteer != c.server
	mustCheck := c.isPending() && !hasOtherExecutor
	// If only the stream's Raft group is new, the meta group tells nothing about the request. Its executor may be
	// scaling the stream.
	maySettle := waited >= maxSettleWait && !v.HasSameStream(&c.view)
	switch {
	case !isAdopted && (!c.isPending() || maySettle):
		l.giveUp(c, v, true)
	case waited >= maxSearch && waited >= l.findMaxWait(c, now):
		l.giveUp(c, v, false)
	case c.mayBeLost && c.isPending():
		l.resend(c, 0, now)
	case mustCheck:
		l.resend(c, 0, now)
		l.query(c, now)
	default:
		l.findExecutor(c, now)
	}
}

// findMaxWait returns how long the head may wait for its result.
func (l *lane) findMaxWait(c *call, now time.Time) time.Duration {
	switch {
	case l.isReadBacklogged(c, now), c.isPending() && now.Sub(l.proxy.contacts[c.server].heardAt) < maxSearch:
		return maxSlowWait
	case c.isPending():
		return maxWait
	}
	return maxSearch
}

// isReadBacklogged reports whether c is a read, and a reply about it may be waiting on the link from one of its
// stream's servers.
func (l *lane) isReadBacklogged(c *call, now time.Time) bool {
	return c.Kind == Read && slices.ContainsFunc(c.view.Servers, func(server string) bool { return l.proxy.isBacklogged(server, now) })
}

// latestView returns the newer of this server's view and that of the other servers, with the head's placement.
func (l *lane) latestView(c *call, now time.Time) View {
	v := c.client.View()
	if l.view.MetaIndex > v.MetaIndex {
		v = l.view
	}
	if len(l.placement) > 0 && (!v.HasSameStream(&l.view) || !l.proxy.isReachable(l.placement[0], now)) {
		l.placement = nil
	}
	if !v.IsLive {
		v.Servers = l.placement
	}
	return v
}

// findExecutor sends the head's next attempt, or a query if no server is known to be responsible.
func (l *lane) findExecutor(c *call, now time.Time) {
	x, server := l.proxy, l.volunteer
	if server == "" {
		server = l.guessExecutor(c)
	}
	switch run := x.contacts[server].run; {
	case run != 0 && c.mayGoTo(run):
		l.send(c, server, 0, now)
	case run != 0:
		l.giveUp(c, c.view, true)
	case c.client.IsHopeless(&c.view, l.waited(c, now)) && !l.isReadBacklogged(c, now):
		l.giveUp(c, c.view, false)
	default:
		l.query(c, now)
		l.delayRetry(now)
	}
}

// guessExecutor returns the server that is probably responsible, or "". It guesses only once for each view.
func (l *lane) guessExecutor(c *call) string {
	if old := l.guessedAt; old != nil && old.HasSameStream(&c.view) && slices.Equal(old.Servers, c.view.Servers) {
		return ""
	}
	l.guessedAt = new(c.view)
	server := c.client.GuessExecutor(&c.view)
	if server == "" {
		server = l.proxy.leaders[c.view.Group]
	}
	if !l.proxy.opt.IsPresent(server) {
		return ""
	}
	return server
}

func (l *lane) delayRetry(now time.Time) {
	l.retryAt, l.delay = now.Add(l.delay), min(max(2*l.delay, tickInterval), maxRetryDelay)
}

// sendFollowers sends the requests behind the head to the head's server.
func (l *lane) sendFollowers(now time.Time) {
	for i := 1; i < min(len(l.calls), window) && !l.isActive; i++ {
		previous, c := l.calls[i-1], l.calls[i]
		if c.isPending() && !c.mayBeLost {
			continue
		}
		changesView := previous.Kind == Create || previous.Kind == Delete || c.Kind == Create
		switch {
		case !previous.isPending():
			return
		case c.isPending():
			l.resend(c, previous.id.Seq, now)
			continue
		case changesView || !c.adopt(&previous.view, l.waited(c, now)):
			return
		case !c.mayGoTo(previous.run) || l.proxy.contacts[previous.server].run != previous.run:
			return
		}
		l.send(c, previous.server, previous.id.Seq, now)
	}
}

// send sends a new attempt.
func (l *lane) send(c *call, server string, after uint64, now time.Time) {
	c.abandon()
	c.try++
	c.server = server
	c.run = l.proxy.contacts[server].run
	c.sentFor = c.view
	l.resend(c, after, now)
	c.wasResent = false
}

// resend sends the pending attempt. The executor ignores it if it has it already.
func (l *lane) resend(c *call, after uint64, now time.Time) {
	x := l.proxy
	c.sentAt = now
	c.wasResent = true
	c.mayBeLost = false
	waited := l.waited(c, now)
	x.outbox = append(x.outbox, outgoing{server: c.server, attempt: &Attempt{
		Ticket: Ticket{c.id, c.try, x.floor}, Request: c.Request, View: c.view, From: x.opt.Server, ToRun: c.run, After: after,
		Waited: waited, Deadline: x.opt.DeadlineFor(c.server, maxSearch-waited), MayRepeat: c.mayRepeat(),
	}})
}

// query asks all servers for their rank and view.
func (l *lane) query(c *call, now time.Time) {
	x := l.proxy
	l.isActive = true
	l.volunteer = ""
	l.rank = Unfit
	a := &Attempt{
		Ticket: Ticket{ID: c.id}, Request: Request{Kind: c.Kind, Account: c.Account, Owner: c.Owner, Stream: c.Stream, Subject: c.Subject},
		View: c.view, From: x.opt.Server, Waited: l.waited(c, now),
	}
	for _, server := range x.opt.Servers() {
		x.outbox = append(x.outbox, outgoing{server: server, attempt: a})
	}
}

// handleResult updates the lane, and reports whether the result's response must be sent to the client.
func (l *lane) handleResult(c *call, r *Result, now time.Time) (mustRespond bool) {
	if r.View.MetaIndex > l.view.MetaIndex || (r.View.MetaIndex == l.view.MetaIndex && r.View.IsPlaced()) {
		l.view = r.View
	}
	isLatest := c.isPending() && r.Try == c.try
	switch {
	case r.Try == 0:
		l.noteVolunteer(c, r, now)
	case r.Outcome == Succeeded, r.Outcome < Refused && isLatest:
		// The error of an earlier attempt is no result, because the latest attempt may still succeed.
		if r.Rank >= Responsible {
			l.progressAt = now
			if c.view.Group != "" {
				l.proxy.rememberLeader(c.view.Group, r.From)
			}
		}
		l.finish(c, r.From)
		return len(r.Body) > 0 && (r.Outcome != Unavailable || !c.mustStaySilent())
	case isLatest:
		l.handleRefusal(c, r, now)
	default:
		c.endAbandoned(r)
	}
	return false
}

// noteVolunteer handles the reply to a query.
func (l *lane) noteVolunteer(c *call, r *Result, now time.Time) {
	if c != l.calls[0] {
		return
	}
	if r.View.MetaIndex > c.view.MetaIndex && !r.View.HasSameStream(&c.view) {
		l.retryAt = now
	}
	if r.Rank > l.rank && (r.Rank >= Responsible || !c.isPending()) {
		l.volunteer = r.From
		l.rank = r.Rank
		l.retryAt = now
	}
}

// handleRefusal handles a result of the latest attempt that does not end the request.
func (l *lane) handleRefusal(c *call, r *Result, now time.Time) {
	c.endPending(r)
	if c != l.calls[0] {
		l.isActive = true
		return
	}
	isPlacement := r.View.IsPlaced() && r.View.HasSameStream(&l.view)
	l.isActive = true
	l.volunteer = ""
	l.rank = Unfit
	l.placement = nil
	if isPlacement {
		l.placement = r.View.Servers
	}
	l.delayRetry(now)
}

// giveUp closes a request that has no executor. isVoid says that none of its attempts can take effect any more.
func (l *lane) giveUp(c *call, v View, isVoid bool) {
	c.abandon()
	l.finish(c, "")
	if isVoid || !c.mustStaySilent() {
		l.proxy.outbox = append(l.proxy.outbox, outgoing{client: c.client, givenUp: &GivenUp{ID: c.id, View: v, MayHaveRun: c.mayRepeat()}})
	}
}

// refuseWaiting refuses the requests that have changed nothing and cannot do so any more.
func (l *lane) refuseWaiting() {
	x, head := l.proxy, l.calls[0]
	l.calls = slices.DeleteFunc(l.calls, func(c *call) bool {
		if c.Kind != Read && c.isInDoubt() {
			return false
		}
		x.closeCall(c)
		x.refuse(c.client)
		return true
	})
	if len(l.calls) == 0 {
		delete(x.lanes, l.key)
	} else if l.calls[0] != head {
		l.search = search{}
	}
}

// finish closes a request. server is its executor, or "".
func (l *lane) finish(c *call, server string) {
	l.proxy.closeCall(c)
	if i := slices.Index(l.calls, c); i > 0 {
		l.calls = slices.Delete(l.calls, i, i+1)
		return
	}
	l.calls[0], l.calls = nil, l.calls[1:]
	if l.isActive {
		// What has happened to the head's attempts has probably happened to those behind it too.
		for _, next := range l.calls[:min(len(l.calls), window)] {
			next.mayBeLost = next.server == server
			if !next.mayBeLost {
				next.abandon()
			}
		}
	}
	l.search = search{}
}
