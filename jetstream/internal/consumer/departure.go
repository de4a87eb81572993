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
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// departureSlack is how long after a client's departure its pull requests may arrive, and deliveries be sent to it.
	departureSlack = time.Second
	// suspectMemory is how long the departure of a client counts that may have nothing to do with the consumer.
	suspectMemory = time.Hour
	// maxRemoteDepartures is how many departures from other servers a consumer remembers.
	maxRemoteDepartures = 2 * maxClients
)

// recordRemoteDeparture keeps a notice about a client that has had a message. Where the holders are unknown, as in a queue group,
// the notice itself has to show that.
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

// findDeparture returns the end of a client's connection, on whichever server it was, or nil if none is known. id may be nil.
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

// haveClientsLeft reports whether the clients of the recent deliveries have all disconnected, and nobody has pulled or answered since.
func (c *Consumer) haveClientsLeft(silence time.Duration) (isSilent bool) {
	for _, id := range c.holders.clients {
		d := c.findDeparture(id)
		if id != nil && d == nil {
			return false
		}
		isSilent = isSilent || isSinceSilence(d, silence)
	}
	return isSilent
}

// hasClientFinished reports whether the last client has done what a cron job does: it has stayed briefly, and has closed its connection
// with no pull request open and no message waiting. The caller checks that it has answered all. A client that has got no message is
// unknown, so its visit ends with its last pull request.
func (c *Consumer) hasClientFinished(f *diagnosis.Facts) bool {
	a, absence := &c.activity, f.Silence.Client
	if f.LastPull.IsZero() || f.Pulls > 0 || a.hasAbandonedPull {
		return false
	}
	if c.holders.last != nil {
		d := c.findDeparture(c.holders.last)
		if d == nil || d.Why != drops.ClosedByClient {
			return false
		}
		absence = min(absence, time.Since(d.At))
	}
	if stay := time.Duration(c.env.Clock.Real.Now()-a.lastReturn) - absence; stay >= diagnosis.MinSilenceThreshold {
		return false
	}
	if f.Waiting == 0 {
		return true
	}
	var next store.Record
	_, err := c.env.Messages.Next(c.filter, c.nextSeq, &next)
	return err == nil && time.Duration(c.env.Clock.Now()-next.Time) <= absence
}

// addSilentHolder adds the last client, which has let the ack wait of a message end, unless it has answered since or has left.
func (c *Consumer) addSilentHolder(f *diagnosis.Facts, showsClients bool) {
	id := c.holders.last
	if f.LastTimeout.After(f.LastAnswer) && c.findDeparture(id) == nil && !c.env.Account.HasLeft(id) {
		f.SilentHolder = &diagnosis.SilentHolder{Client: c.showClient(id, showsClients), IsConnected: showsClients && id.ConnID != 0}
	}
}

// mayClientReconnect reports whether the server of a recent client has shut down so lately that the client may still be looking for
// another, or waiting for a pull request that was lost.
func (c *Consumer) mayClientReconnect() bool {
	return slices.ContainsFunc(c.holders.clients[:], func(id *core.ClientIdentity) bool {
		d := c.findDeparture(id)
		return d != nil && d.Why == drops.ClosedShutdown && time.Since(d.At) < diagnosis.MinSilenceThreshold
	})
}

// addDeparture adds how the last client has gone, and whether it is refused. If that is unknown, it adds the client of the account
// that this server has last closed or refused, preferably a namesake of one that has had a message.
func (c *Consumer) addDeparture(f *diagnosis.Facts, showsClients bool) {
	if f.IsBound || f.Pulls > 0 || (f.Waiting == 0 && f.Due == 0) || !showsClients {
		return
	}
	describe := func(d *notice.Departure) *diagnosis.Departure {
		if d == nil {
			return nil
		}
		return &diagnosis.Departure{Client: c.showClient(d.Client, showsClients), Why: d.Why, Age: time.Since(d.At), IsRefusal: d.IsRefusal}
	}
	isSinceLastUse := func(d *notice.Departure) bool { return isSinceSilence(d, f.Silence.Client) || !f.HasSeenClient() }
	acc, last := c.env.Account, c.findDeparture(c.holders.last)
	if t := c.evidence.troubles; t != nil && len(t.remoteDepartures) > 0 && !isNamed(c.holders.last) {
		last = t.remoteDepartures[len(t.remoteDepartures)-1]
	}
	if last != nil && !isSinceLastUse(last) {
		last = nil
	}
	id := c.holders.last
	isLocal := id != nil && id.ConnID != 0
	if last == nil && isLocal && !acc.HasLeft(id) {
		return
	}
	findClosed := func(matches func(*notice.Departure) bool) *notice.Departure {
		return notice.FindDeparture(acc, func(d *notice.Departure) bool { return d.Why.IsByServer() && isSinceLastUse(d) && matches(d) })
	}
	// The client may have reconnected since its last delivery. Without a name, it cannot be told from others of its user.
	if id != nil && id.Name != "" {
		later := findClosed(func(d *notice.Departure) bool {
			isLater := last == nil || d.At.After(last.At)
			return isLater && !d.IsRefusal && id.IsNamesake(d.Client)
		})
		if last = cmp.Or(later, last); last == nil {
			last = findClosed(func(d *notice.Departure) bool { return id.IsNamesake(d.Client) })
		}
	}
	if last != nil {
		f.Departure, f.RefusedClient = describe(last), describe(notice.FindRefusalAfter(acc, last))
		if f.RefusedClient != nil || last.Why.IsByServer() {
			return
		}
	}
	hasReceived := func(d *notice.Departure) bool {
		return slices.ContainsFunc(c.holders.receivers[:], func(r receiver) bool { return isNamed(r.client) && r.client.IsNamesake(d.Client) })
	}
	f.Suspect = describe(cmp.Or(findClosed(hasReceived), findClosed(func(d *notice.Departure) bool {
		isCommand := strings.HasPrefix(d.Client.Name, "midge ")
		return !isCommand && time.Since(d.At) < suspectMemory
	})))
}
