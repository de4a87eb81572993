package consumer

// This file finds out what has become of a consumer's client. [I-10]

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/diagnosis"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/investigate/notice"
)

const (
	// departureSlack is how long after a client's departure its pull requests may arrive, and deliveries be sent to it.
	departureSlack = time.Second
	// refusalMemory is how long the refusal of a client is named that may have nothing to do with the consumer.
	refusalMemory = time.Minute
	// maxRemoteDepartures is how many departures from other servers a consumer remembers.
	maxRemoteDepartures = 2 * maxClients
)

// recordRemoteDeparture keeps a notice about a client that has had a message. Where the holders are unknown, as in a
// queue group, the notice itself has to show that.
func (c *Consumer) recordRemoteDeparture(n *notice.Notice) {
	ack, ok := ParseAck([]byte(n.Subject))
	if !ok || n.Client == nil {
		return
	}
	isKnown := slices.ContainsFunc(c.holders.clients[:], func(id *core.ClientIdentity) bool { return id != nil && *id == *n.Client })
	if !isKnown && !c.isOwnAckSubject(n.Subject, ack.StreamSeq) {
		return
	}
	t := c.evidence.ensureTroubles()
	if len(t.remoteDepartures) == maxRemoteDepartures {
		t.remoteDepartures = slices.Delete(t.remoteDepartures, 0, 1)
	}
	t.remoteDepartures = append(t.remoteDepartures, &notice.Departure{Client: n.Client, Why: drops.Closing(n.Reason), At: time.Now()})
}

// findDeparture returns the end of a client's connection, on whichever server it was, or nil if none is known. id may
// be nil.
func (c *Consumer) findDeparture(id *core.ClientIdentity) *notice.Departure {
	t := c.evidence.troubles
	if id == nil || id.ConnID != 0 || t == nil {
		return notice.DepartureOf(id)
	}
	for _, d := range slices.Backward(t.remoteDepartures) {
		// Without the id of the connection, a namesake may have left. That is the best guess only for the last client.
		if *d.Client == *id && (id.RemoteConnID != 0 || id == c.holders.last) {
			return d
		}
	}
	return nil
}

// isSinceSilence reports whether the departure d, which may be nil, is within a silence that lasts until now.
func isSinceSilence(d *notice.Departure, silence time.Duration) bool {
	return d != nil && time.Since(d.At)-departureSlack <= silence
}

// wereClientsClosed reports whether the clients of the recent deliveries have all gone, and a server has closed the
// last one or refuses it. A client that closes by itself, loses its connection or sees its server shut down is only
// silent.
func (c *Consumer) wereClientsClosed(last, refusal *notice.Departure) bool {
	isPresent := func(id *core.ClientIdentity) bool { return isNamed(id) && c.findDeparture(id) == nil }
	isClosed := last.Why.IsByServer() && last.Why != drops.ClosedShutdown
	return (isClosed || refusal != nil) && !slices.ContainsFunc(c.holders.clients[:], isPresent)
}

// findLastDeparture returns how the last client has gone, or nil if that is unknown or another client has shown itself
// since.
func (c *Consumer) findLastDeparture(silence time.Duration) *notice.Departure {
	id := c.holders.last
	last := c.findDeparture(id)
	if t := c.evidence.troubles; t != nil && len(t.remoteDepartures) > 0 && !isNamed(id) {
		last = t.remoteDepartures[len(t.remoteDepartures)-1]
	}
	// The client may have reconnected since its last delivery. Without a name, it cannot be told from others of its
	// user.
	if last != nil && last.Client.Name != "" {
		last = cmp.Or(notice.FindDeparture(c.env.Account, func(d *notice.Departure) bool {
			return d.Why.IsByServer() && !d.IsRefusal && d.At.After(last.At) && last.Client.IsNamesake(d.Client)
		}), last)
	}
	if !isSinceSilence(last, silence) {
		return nil
	}
	return last
}

// findClosedClient returns the departure of the last client if wereClientsClosed holds, or else nil.
func (c *Consumer) findClosedClient() *notice.Departure {
	last := c.findLastDeparture(time.Duration(c.env.Clock.Now() - c.activity.client))
	if last == nil || !c.wereClientsClosed(last, notice.FindRefusalAfter(c.env.Account, last)) {
		return nil
	}
	return last
}

// addLastClient adds what has become of the last client, if messages wait and nobody asks for them.
func (c *Consumer) addLastClient(f *diagnosis.Facts, showsClients bool) {
	if f.IsBound || f.Pulls > 0 || (f.Waiting == 0 && f.Due == 0) {
		return
	}
	describe := func(d *notice.Departure) *diagnosis.Departure {
		if d == nil || !showsClients {
			return nil
		}
		return &diagnosis.Departure{Client: c.showClient(d.Client, true), Why: d.Why, Age: time.Since(d.At), IsRefusal: d.IsRefusal}
	}
	acc, id := c.env.Account, c.holders.last
	switch last := c.findLastDeparture(f.Silence.Client); {
	case last != nil:
		refusal, isBack := notice.FindRefusalAfter(acc, last), notice.IsNamesakeConnected(acc, last.Client)
		f.WereClientsClosed = !isBack && c.wereClientsClosed(last, refusal)
		if showsClients {
			f.LastClient = &diagnosis.LastClient{Client: c.showClient(last.Client, true), IsConnected: isBack, Departure: describe(last)}
			f.RefusedClient = describe(cmp.Or(refusal, notice.FindFailedHandshakeAfter(acc, last)))
		}
	case !isNamed(id):
		refusal := notice.FindDeparture(acc, func(d *notice.Departure) bool {
			return d.IsRefusal && time.Since(d.At) < refusalMemory && !strings.HasPrefix(d.Client.Name, "midge ")
		})
		f.RefusedClient = describe(cmp.Or(refusal, notice.FindFailedHandshakeOfUser(acc, refusalMemory)))
	case showsClients && c.findDeparture(id) == nil && !acc.HasLeft(id):
		f.LastClient = &diagnosis.LastClient{Client: c.showClient(id, true), IsConnected: id.ConnID != 0}
	}
}
