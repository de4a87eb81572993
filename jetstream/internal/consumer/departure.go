package consumer

// This file finds out what has become of a consumer's client. [I-10]

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/internal/trace/record/notice"
)

const (
	// departureSlack is how long after a client's departure its pull requests may arrive, and deliveries be sent to it.
	departureSlack = time.Second
	// refusalMemory is how long the refusal of a client is named that may have nothing to do with the consumer.
	refusalMemory = time.Minute
	// maxRemoteDepartures is how many departures from other servers a consumer remembers.
	maxRemoteDepartures = 2 * event.MaxClients
)

// recordRemoteDeparture keeps a notice about a client that has had a message. Where the holders are unknown, as in a
// queue group, the notice itself has to show that.
func (c *Consumer) recordRemoteDeparture(n *notice.Notice) {
	ack, ok := acksubject.Parse([]byte(n.Subject))
	if !ok || n.Client == nil {
		return
	}
	isKnown := slices.ContainsFunc(c.observer.Clients[:], func(id *core.ClientIdentity) bool { return id != nil && *id == *n.Client })
	if !isKnown && !c.isOwnAckSubject(n.Subject, ack.StreamSeq) {
		return
	}
	t := c.evidence.ensureTroubles()
	t.remoteDepartures = recent.Append(t.remoteDepartures, &notice.Departure{Client: n.Client, Why: drops.Closing(n.Reason), At: time.Now()},
		maxRemoteDepartures)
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
		if *d.Client == *id && (id.RemoteConnID != 0 || id == c.observer.LastClient) {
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
	isPresent := func(id *core.ClientIdentity) bool { return event.IsNamed(id) && c.findDeparture(id) == nil }
	isClosed := last.Why.IsByServer() && last.Why != drops.ClosedShutdown
	return (isClosed || refusal != nil) && !slices.ContainsFunc(c.observer.Clients[:], isPresent)
}

// findLastDeparture returns how the last client has gone, or nil if that is unknown or another client has shown itself
// since.
func (c *Consumer) findLastDeparture(silence time.Duration) *notice.Departure {
	id := c.observer.LastClient
	last := c.findDeparture(id)
	if t := c.evidence.troubles; t != nil && len(t.remoteDepartures) > 0 && !event.IsNamed(id) {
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
func (c *Consumer) addLastClient(f *diagnosis.Facts, asker disclosure.Asker) {
	if f.IsBound || f.Pulls > 0 || (f.Waiting == 0 && f.Due == 0) {
		return
	}
	describe := func(d *notice.Departure) *diagnosis.Departure {
		if d == nil || !asker.SeesClients() {
			return nil
		}
		return &diagnosis.Departure{Client: event.ShowClient(d.Client, asker), Why: d.Why, Age: time.Since(d.At), IsRefusal: d.IsRefusal}
	}
	acc, id := c.env.Account, c.observer.LastClient
	switch last := c.findLastDeparture(f.Silence.Client); {
	case last != nil:
		refusal, isBack := notice.FindRefusalAfter(acc, last), notice.IsNamesakeConnected(acc, last.Client)
		f.WereClientsClosed = !isBack && c.wereClientsClosed(last, refusal)
		if asker.SeesClients() {
			f.LastClient = &diagnosis.LastClient{Client: event.ShowClient(last.Client, asker), IsConnected: isBack, Departure: describe(last)}
			f.RefusedClient = describe(cmp.Or(refusal, notice.FindFailedHandshakeAfter(acc, last)))
		}
	case !event.IsNamed(id):
		refusal := notice.FindDeparture(acc, func(d *notice.Departure) bool {
			return d.IsRefusal && time.Since(d.At) < refusalMemory && !strings.HasPrefix(d.Client.Name, "midge ")
		})
		f.RefusedClient = describe(cmp.Or(refusal, notice.FindFailedHandshakeOfUser(acc, refusalMemory)))
	case asker.SeesClients() && c.findDeparture(id) == nil && !acc.HasLeft(id):
		f.LastClient = &diagnosis.LastClient{Client: event.ShowClient(id, asker), IsConnected: id.ConnID != 0}
	}
}
