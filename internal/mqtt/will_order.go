package mqtt

// This file keeps a will from overtaking the messages of a later connection with the same client ID.
//
// A new connection is held back before its CONNACK, until every server has answered that it has no will of that client
// ID left to publish. A server that is frozen or cut off cannot answer, and the connection starts without it. So a
// server also asks before it publishes a will, and drops the will if a later connection has started.

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

const (
	// connectAnswerWait is how long a CONNECT waits for a server that does not answer.
	connectAnswerWait = time.Second
	// willWait is how much longer a CONNECT waits each time it learns of a will, which may happen maxWillWaits times.
	willWait     = 2 * time.Second
	maxWillWaits = 4
	// willStreamWait is how long a will waits for the streams before it is delivered, and how long a later connection
	// waits for them after that.
	willStreamWait = 500 * time.Millisecond
)

// A will measures its wait for answers in ticks, because time that this server spends frozen must not count.
const (
	rollCallTick   = 50 * time.Millisecond
	repeatTicks    = 5   // between two roll calls
	stoppingTicks  = 10  // for all answers, when this server shuts down
	answerTicks    = 40  // for the other answers, after the first
	holdAfterTicks = 60  // for the first answer, before the will is held (will_hold.go); the rest of cutOffTicks follows
	cutOffTicks    = 100 // for the first answer; without one, this server may be cut off from the later connection
)

// pendingWill tracks the will of a connection from its CONNACK until the will has been stored or dropped.
type pendingWill struct {
	// Immutable after construction.
	clientID, token string
	size            int           // of the CONNECT packet
	settled         chan struct{} // closed when later connections need not wait for the will any more

	// Guarded by account.mu.
	isSettled       bool
	contests        int    // how many connections of other servers have been announced
	successor       string // token of the connection of another server that has taken over, or ""
	isAwaitedHere   bool   // a later connection to this server has taken over
	isOvertakenHere bool   // a later connection to this server has started
}

// connectHold is the wait of a new connection for the wills of its predecessors. It is guarded by account.mu.
type connectHold struct {
	call       *rollCall      // nil on a server without links
	localWills []*pendingWill // immutable
	deadline   time.Time
	numWaits   int // how often the deadline has been extended
}

// holdLocked begins the wait of the new connection c.
func (c *Conn) holdLocked() {
	a := c.account
	c.hold = &connectHold{localWills: slices.Clone(a.pendingWills[c.clientID]), deadline: time.Now().Add(connectAnswerWait)}
	for _, w := range c.hold.localWills {
		w.isAwaitedHere = true
	}
	if a.server.settings.Load().HasLinks {
		c.hold.call = a.startRollCallLocked()
		c.hold.call.onWait = func() { c.hold.extend() }
	}
}

// extend gives another server the time to publish a will. It returns false if that has happened too often.
func (h *connectHold) extend() bool {
	h.numWaits++
	if h.numWaits > maxWillWaits {
		return false
	}
	h.deadline = time.Now().Add(willWait)
	return true
}

// awaitEarlierWills waits until the wills of earlier connections have been published. If the CONNECT is accepted, c
// then counts as started, and gets its will. Nobody has seen a connection that was taken over in the meantime, so it
// gets none.
func (c *Conn) awaitEarlierWills(isAccepted, hasWill bool) {
	a, h := c.account, c.hold
	if h == nil {
		return
	}
	end := time.Now().Add(willWait)
	for _, w := range h.localWills {
		c.server.await(w.settled, time.Until(end))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if h.call != nil {
		c.awaitAnswersLocked()
		delete(a.rollCalls, h.call.id)
	}
	c.hold = nil
	c.hasStarted = isAccepted && !c.takenOver
	if !c.hasStarted {
		return
	}
	for _, w := range a.pendingWills[c.clientID] {
		w.isOvertakenHere = true
	}
	if hasWill {
		c.pendingWill = &pendingWill{clientID: c.clientID, token: c.token, size: c.connectBytes, settled: make(chan struct{})}
		setEntry(&a.pendingWills, c.clientID, append(a.pendingWills[c.clientID], c.pendingWill))
	}
}

// awaitAnswersLocked waits until the other servers are done with the announcement of c. It releases account.mu while it
// waits.
func (c *Conn) awaitAnswersLocked() {
	a, h := c.account, c.hold
	for !c.isClosing() && !c.server.isAborted() {
		isOver, isComplete := time.Now().After(h.deadline), true
		for instance, peer := range a.peers {
			answer, hasAnswered := h.call.answers[instance]
			if answer.verb == answerDone {
				continue
			}
			switch {
			case !a.isServerRunning(instance):
				if len(h.call.answers) > 0 { // otherwise this server may be the one that is cut off
					delete(a.peers, instance)
				}
			case hasAnswered:
				isComplete = false
			case !peer.isSilent:
				isComplete, peer.isSilent = false, isOver
			}
		}
		if isOver || isComplete {
			return
		}
		a.mu.Unlock()
		c.server.await(h.call.changed, rollCallTick)
		a.mu.Lock()
	}
}

// answerConnect answers the announcement of another server's connection, once this server has no will of that client ID
// to publish.
func (a *account) answerConnect(p *core.Publisher, clientID string, reply []byte) {
	a.mu.Lock()
	wills := slices.DeleteFunc(slices.Clone(a.pendingWills[clientID]), func(w *pendingWill) bool { return w.isSettled })
	a.mu.Unlock()
	if len(wills) == 0 {
		a.answerRollCall(p, reply, answerDone, "")
		return
	}
	a.answerRollCall(p, reply, answerWait, "")
	reply = slices.Clone(reply)
	a.server.deps.Broker.Go("mqtt takeover", func() {
		end := time.Now().Add(2 * willWait)
		for _, w := range wills {
			a.server.await(w.settled, time.Until(end))
		}
		a.server.withPublisher(func(p *core.Publisher) { a.answerRollCall(p, reply, answerDone, "") })
	})
}

// answerWill returns the answer to a server that is about to publish the will of the connection t.oldToken.
func (a *account) answerWill(caller string, t takeoverMsg) (verb, token string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.conns[t.clientID]
	if c == nil {
		return answerDone, ""
	}
	// If the two connections have missed each other's announcements, the clocks decide.
	seemsLater := c.token > t.oldToken && !slices.Contains(c.rivals, t.oldToken)
	switch {
	case c.token != t.newToken && !seemsLater:
		return answerDone, ""
	case c.hasStarted:
		return answerStarted, c.token
	case c.hold == nil || c.hold.call == nil: // the CONNECT was refused
		return answerHeld, c.token
	case !c.hold.extend():
		return answerStarted, c.token
	}
	c.hold.call.record(rollCallAnswer{instance: caller, verb: answerWait})
	return answerHeld, c.token
}

// willVerdict is the state of the later connections of a client ID, which decides whether a will is published.
type willVerdict uint8

const (
	willIsFirst        willVerdict = iota // there is none, or it waits for the will
	willSuccessorEnded                    // one has come and gone, and may have published
	willIsOvertaken                       // one has started, or its server does not say
)

// judgeWill asks the other servers whether w may still be published.
func (a *account) judgeWill(w *pendingWill) willVerdict {
	const maxRounds = 3
	a.mu.Lock()
	defer a.mu.Unlock()
	var answers map[string]rollCallAnswer
	for range maxRounds {
		if w.isAwaitedHere || !a.server.settings.Load().HasLinks {
			break
		}
		// An announcement that arrives during the roll call is decided by the end of the next one.
		contests, successor := w.contests, w.successor
		answers = a.askAboutWillLocked(w)
		if w.contests == contests && w.successor == successor {
			break
		}
	}
	isHeld := false
	for _, answer := range answers {
		if answer.verb == answerStarted {
			return willIsOvertaken
		}
		isHeld = isHeld || answer.token == w.successor
	}
	_, hasAnswered := answers[tokenInstance(w.successor)]
	switch {
	case w.isOvertakenHere:
		return willIsOvertaken
	case w.successor == "", isHeld:
		return willIsFirst
	case hasAnswered:
		return willSuccessorEnded
	}
	return willIsOvertaken
}

// askAboutWillLocked returns the answers to a roll call about w. It releases account.mu while it waits.
func (a *account) askAboutWillLocked(w *pendingWill) map[string]rollCallAnswer {
	call, knowsPeers := a.startRollCallLocked(), len(a.peers) > 0
	defer delete(a.rollCalls, call.id)
	question := takeoverMsg{verb: "will", newToken: w.successor, oldToken: w.token, clientID: w.clientID}
	ask := func() { a.server.withPublisher(func(p *core.Publisher) { a.publishRollCall(p, question, call.id) }) }
	a.mu.Unlock()
	ask()
	if !knowsPeers {
		a.server.deps.Broker.PingRoutesAndWait(repeatTicks * rollCallTick)
	}
	a.mu.Lock()
	wasCutOff := false
	for ticks, ticksLeft := 0, answerTicks; !w.isAwaitedHere && !call.hasLaterConnection(); {
		if len(call.answers) == 0 {
			wasCutOff = wasCutOff || len(a.listMissingLocked(call, false)) == 0
		}
		// The links of a server that was cut off come back one by one, so it also waits for the servers that it cannot
		// reach.
		missing := a.listMissingLocked(call, wasCutOff)
		if len(missing) == 0 {
			break
		}
		a.mu.Unlock()
		isAnswer, isStopping := a.server.await(call.changed, rollCallTick), a.server.isStopping()
		if !isAnswer {
			ticks++
			if ticks%repeatTicks == 0 {
				ask()
			}
		}
		a.mu.Lock()
		if ticks == holdAfterTicks && !a.holdWillLocked(w, call, ask) {
			break
		}
		if len(call.answers) > 0 && !isAnswer {
			ticksLeft--
		}
		isCutOff := len(call.answers) == 0 && ticks >= cutOffTicks
		mustStop := isStopping && ticks >= stoppingTicks
		if ticksLeft == 0 || isCutOff || mustStop {
			for _, instance := range a.listMissingLocked(call, true) {
				delete(a.peers, instance)
			}
		}
	}
	return call.answers
}

// hasLaterConnection reports whether a server has answered that it has a later connection.
func (call *rollCall) hasLaterConnection() bool {
	for _, answer := range call.answers {
		if answer.verb != answerDone {
			return true
		}
	}
	return false
}

// listMissingLocked returns the servers that have not answered a roll call.
func (a *account) listMissingLocked(call *rollCall, includesUnreachable bool) (missing []string) {
	for instance := range a.peers {
		if _, hasAnswered := call.answers[instance]; !hasAnswered && (includesUnreachable || a.isServerRunning(instance)) {
			missing = append(missing, instance)
		}
	}
	return missing
}

// settleWill lets the later connections start. It may be called more than once.
func (a *account) settleWill(w *pendingWill) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !w.isSettled {
		w.isSettled = true
		close(w.settled)
	}
}

// forgetWill ends the tracking of a will that has been stored or dropped.
func (a *account) forgetWill(w *pendingWill) {
	a.settleWill(w)
	a.mu.Lock()
	defer a.mu.Unlock()
	if rest := slices.DeleteFunc(a.pendingWills[w.clientID], func(o *pendingWill) bool { return o == w }); len(rest) > 0 {
		a.pendingWills[w.clientID] = rest
	} else {
		delete(a.pendingWills, w.clientID)
	}
}
