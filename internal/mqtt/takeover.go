package mqtt

// A CONNECT closes the older connection with the same client ID on any server. That takes three messages:
//
//	connect   server B has accepted the connection "new"
//	contest   server A has the connection "old" with that ID
//	evict     server B confirms that "old" has to go
//
// If both servers accept a connection at once, their announcements cross, and each assumes that its own connection is
// the older one. Server B notices that, because A's announcement arrives between B's CONNECT and A's contest. Only then
// do the connections' timestamps decide, and both servers come to the same result.
//
// The announcement is also a roll call (rollcall.go), as are two further messages:
//
//	hello     a server wants to know the others, before its first announcement
//	will      a server is about to publish the will of the connection "old" (will_order.go)
//
// "busy" and "ready" (busy.go) use the same subject. They have a subscription's subject in place of the client ID.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// maxRivals is the number of other servers' connections with the same client ID that a connection remembers.
const maxRivals = 64

// takeoverMsg is a message on the account's takeover subject. Its fields are separated by spaces.
type takeoverMsg struct {
	verb               string
	newToken, oldToken string // "connect" has the new connection's epoch in place of oldToken
	cleanStart         bool   // the Clean Start flag of the new connection
	clientID           string
}

func (t takeoverMsg) encode() []byte {
	return []byte(strings.Join([]string{t.verb, t.newToken, t.oldToken, strconv.FormatBool(t.cleanStart), t.clientID}, " "))
}

func (a *account) publishTakeover(p *core.Publisher, t takeoverMsg) {
	a.publish(p, []byte(a.takeoverSubject()), t.encode())
}

// greetServers waits until the other servers of the cluster know of this server's takeover subscription, and this
// server knows them. Otherwise it could miss the announcement if a client reconnects to one of them.
func (a *account) greetServers() {
	if a.server.settings.Load().HasLinks {
		a.server.withPublisher(func(p *core.Publisher) { a.publishRollCall(p, takeoverMsg{verb: "hello"}, 0) })
	}
	a.server.deps.Broker.PingRoutesAndWait(cleanSessionWait / 4)
}

// takeOverClientID makes c the connection of its client ID, closes its predecessor on this server, and tells the other
// servers.
func (a *account) takeOverClientID(c *Conn) {
	a.awaitRoutesOnce.Do(a.greetServers)
	a.mu.Lock()
	c.token = a.server.newOwnerToken() // under the lock, so that it is later than the announcements seen so far
	announcement := takeoverMsg{verb: "connect", newToken: c.token, cleanStart: c.cleanStart, clientID: c.clientID}
	if a.server.settings.Load().HasLinks {
		c.fence = a.newWriteFenceLocked(c.clientID)
		announcement.oldToken = strconv.FormatUint(c.fence.epoch, 10)
	}
	if old := a.conns[c.clientID]; old != nil {
		c.previousEnd = old.sessionEnd
		old.evictLocked(c.cleanStart)
	}
	a.conns[c.clientID] = c
	a.endWillDelayLocked(c.clientID, c.cleanStart)
	c.holdLocked()
	a.mu.Unlock()
	a.server.withPublisher(func(p *core.Publisher) {
		if call := c.hold.call; call != nil {
			a.publishRollCall(p, announcement, call.id)
		} else {
			a.publishTakeover(p, announcement)
		}
		a.mu.Lock()
		contests := c.contests
		c.announced, c.contests = true, nil
		a.mu.Unlock()
		for _, t := range contests {
			a.publishTakeover(p, t)
		}
		a.yieldIfBusy(p)
	})
}

// evictLocked closes c in favor of a later connection with the given Clean Start flag. The caller holds account.mu.
func (c *Conn) evictLocked(cleanStart bool) {
	// An MQTT 3 connection that is already closing does not count as taken over, so that its will is still published.
	c.takenOver = c.takenOver || !c.isClosing() || c.version == packet.V5
	c.resumed = !cleanStart
	c.conn.Close(protocol.DuplicateClientID)
}

// handleTakeover applies a takeover message from another server, and answers it if it is a roll call (see rollcall.go).
// It ignores what has not come over a link, such as this server's own messages.
func (a *account) handleTakeover(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	if !m.From.IsLink() {
		return true
	}
	f := strings.SplitN(string(m.Payload()), " ", 5)
	if len(f) < 5 {
		return true
	}
	t := takeoverMsg{f[0], f[1], f[2], f[3] == "true", f[4]}
	for _, response := range a.applyTakeover(t) {
		a.publishTakeover(p, response)
	}
	caller, _, isRollCall := parseRollCallSubject(m.Reply)
	if !isRollCall {
		return true
	}
	// This server's own roll calls will wait for the caller too. That needs the caller's subscription to be known here.
	// If it is not, a leafnode's permissions may block the answers, and each roll call would wait in vain.
	if a.isServerRunning(caller) {
		a.mu.Lock()
		a.notePeerLocked(caller)
		a.mu.Unlock()
	}
	switch t.verb {
	case "connect":
		a.answerConnect(p, t.clientID, m.Reply)
	case "will":
		verb, token := a.answerWill(caller, t)
		a.answerRollCall(p, m.Reply, verb, token)
	default:
		a.answerRollCall(p, m.Reply, answerDone, "")
	}
	return true
}

// applyTakeover processes a message from another server, and returns the responses.
func (a *account) applyTakeover(t takeoverMsg) (responses []takeoverMsg) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.conns[t.clientID]
	switch t.verb {
	case "connect":
		a.noteEpochLocked(t.oldToken)
		delete(a.discarded, t.clientID) // the other server may be storing a new session
		a.endWillDelayLocked(t.clientID, t.cleanStart)
		return a.contestLocked(c, t)
	case "busy", "ready":
		if subject.Valid(t.clientID) {
			a.busy.set(busyFilter{t.newToken, t.clientID}, t.verb == "busy")
		}
	case "contest":
		isLater := c != nil && c.token == t.newToken && !slices.Contains(c.rivals, t.oldToken)
		if isLater || (tokenInstance(t.newToken) == a.server.instance && t.newToken > t.oldToken) {
			t.verb = "evict"
			return []takeoverMsg{t}
		}
	case "evict":
		if c != nil && c.token == t.oldToken {
			c.evictLocked(t.cleanStart)
		}
		if old := a.wills[t.clientID]; old != nil && old.token == t.oldToken {
			a.endWillDelayLocked(t.clientID, t.cleanStart)
		}
		for _, w := range a.pendingWills[t.clientID] {
			if w.token == t.oldToken && w.successor == "" {
				w.successor = t.newToken
			}
		}
	}
	return nil
}

// contestLocked returns the responses to the announcement t: one for the connection c unless it is nil, and one for
// each closed connection that still has its will.
func (a *account) contestLocked(c *Conn, t takeoverMsg) (contests []takeoverMsg) {
	t.verb = "contest"
	for _, w := range a.pendingWills[t.clientID] {
		w.contests++
		if c == nil || w.token != c.token {
			t.oldToken = w.token
			contests = append(contests, t)
		}
	}
	if c == nil {
		return contests
	}
	c.rivals = recent.Append(c.rivals, t.newToken, maxRivals)
	t.oldToken = c.token
	if !c.announced {
		c.contests = append(c.contests, t)
		return contests
	}
	return append(contests, t)
}
