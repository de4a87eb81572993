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

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/mqtt/internal/packet"
	"github.com/midge-nats/midge/protocol"
)

// maxRivals is the number of other servers' connections with the same client ID that a connection remembers.
const maxRivals = 64

// newOwnerToken returns a token that identifies a connection among those of all servers. Tokens sort by time.
func (s *Server) newOwnerToken(connID uint64) string {
	return fmt.Sprintf("%016x-%s-%d", s.tokenClock().UnixNano(), s.instance, connID)
}

// tokenTime returns when this server created a token.
func tokenTime(token string) time.Time {
	nanos, _ := strconv.ParseInt(token[:16], 16, 64) // cannot fail for the result of newOwnerToken
	return time.Unix(0, nanos)
}

// takeoverMsg is a message on the account's takeover subject. Its fields are separated by spaces.
type takeoverMsg struct {
	verb               string
	newToken, oldToken string
	cleanStart         bool // the Clean Start flag of the new connection
	clientID           string
}

func (a *account) publishTakeover(p *core.Publisher, t takeoverMsg) {
	text := strings.Join([]string{t.verb, t.newToken, t.oldToken, strconv.FormatBool(t.cleanStart), t.clientID}, " ")
	a.publish(p, []byte(a.takeoverSubject()), []byte(text))
}

// takeOverClientID makes c the connection of its client ID, closes its predecessor on this server, and tells the other servers.
func (a *account) takeOverClientID(c *Conn) {
	// Wait until the other servers know of this server's takeover subscription. Otherwise this server could miss the
	// announcement if the client reconnects to one of them.
	a.awaitRoutesOnce.Do(func() { a.server.deps.Broker.PingRoutesAndWait(cleanSessionWait / 4) })
	a.mu.Lock()
	c.token = a.server.newOwnerToken(c.conn.ID()) // under the lock, so that it is later than the announcements seen so far
	if old := a.conns[c.clientID]; old != nil {
		c.previousEnd = old.sessionEnd
		old.evictLocked(c.cleanStart)
	}
	a.conns[c.clientID] = c
	a.endWillDelayLocked(c.clientID, c.cleanStart)
	a.mu.Unlock()
	a.server.withPublisher(func(p *core.Publisher) {
		a.publishTakeover(p, takeoverMsg{verb: "connect", newToken: c.token, cleanStart: c.cleanStart, clientID: c.clientID})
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

func (a *account) handleTakeover(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	if !m.From.IsLink() {
		return true
	}
	f := strings.SplitN(string(m.Payload()), " ", 5)
	if len(f) < 5 {
		return true
	}
	if response := a.applyTakeover(takeoverMsg{f[0], f[1], f[2], f[3] == "true", f[4]}); response.verb != "" {
		a.publishTakeover(p, response)
	}
	return true
}

// applyTakeover processes a message from another server. It returns the response, whose verb is empty if there is none.
func (a *account) applyTakeover(t takeoverMsg) takeoverMsg {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, verb := a.conns[t.clientID], t.verb
	switch t.verb = ""; verb {
	case "connect":
		delete(a.discarded, t.clientID) // the other server may be storing a new session
		a.endWillDelayLocked(t.clientID, t.cleanStart)
		if c != nil {
			c.rivals = append(c.rivals[max(len(c.rivals)-maxRivals, 0):], t.newToken)
			if t.verb, t.oldToken = "contest", c.token; !c.announced {
				c.contests = append(c.contests, t)
				return takeoverMsg{}
			}
		}
	case "contest":
		isLater := c != nil && c.token == t.newToken && !slices.Contains(c.rivals, t.oldToken)
		if isLater || strings.Contains(t.newToken, a.server.instance) && t.newToken > t.oldToken {
			t.verb = "evict"
		}
	case "evict":
		if c != nil && c.token == t.oldToken {
			c.evictLocked(t.cleanStart)
		}
		if old := a.wills[t.clientID]; old != nil && old.token == t.oldToken {
			a.endWillDelayLocked(t.clientID, t.cleanStart)
		}
	}
	return t
}
