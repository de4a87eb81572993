package consumer

// This file finds out what has become of a consumer's client. [I-10]

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/diagnosis"
	"github.com/midge-nats/midge/internal/pubsub/drops"
)

const (
	// departureSlack is how long after a client's departure its pull requests may arrive, and deliveries be sent to it.
	departureSlack = time.Second
	// suspectMemory is how long the departure of a client counts that may have nothing to do with the consumer.
	suspectMemory = time.Hour
)

// recordRemoteDeparture keeps a notice about the client of the last delivery. If that is unknown, as in a queue group, any client
// counts that has had a message.
func (c *Consumer) recordRemoteDeparture(n *core.ConsumerNotice) {
	t, ok := ParseAck([]byte(n.Subject))
	if !ok || n.Client == nil {
		return
	}
	if last := c.holders.last; isNamed(last) {
		ok = last.IsNamesake(n.Client) && last.Server == n.Client.Server
	} else {
		ok = c.isOwnAckSubject(n.Subject, t.StreamSeq)
	}
	if ok {
		c.evidence.ensureTroubles().remoteDeparture = &core.Departure{Client: n.Client, Why: drops.Closing(n.Reason), At: time.Now()}
	}
}

// addDeparture adds how the last client has gone, and whether it is refused. If that is unknown, it adds the client of the account
// that this server has last closed or refused, preferably a namesake of one that has had a message.
func (c *Consumer) addDeparture(f *diagnosis.Facts, isOperator bool) {
	if f.IsBound || f.Pulls > 0 || (f.Waiting == 0 && f.Due == 0) || c.hidesTopology(isOperator) {
		return
	}
	describe := func(d *core.Departure) *diagnosis.Departure {
		if d == nil {
			return nil
		}
		return &diagnosis.Departure{Client: c.showClient(d.Client, isOperator), Why: d.Why, Age: time.Since(d.At), IsRefusal: d.IsRefusal}
	}
	isSinceLastUse := func(d *core.Departure) bool {
		at := f.Now.Add(departureSlack - time.Since(d.At))
		return at.After(f.LastPull) && at.After(f.LastDelivery)
	}
	acc, last := c.env.Account, c.holders.last.Departure()
	if t := c.evidence.troubles; t != nil && (c.holders.last == nil || c.holders.last.ConnID == 0) {
		last = t.remoteDeparture
	}
	if last != nil && !isSinceLastUse(last) {
		last = nil
	}
	id := c.holders.last
	isLocal := id != nil && id.ConnID != 0
	if last == nil && isLocal && !acc.HasLeft(id) {
		return
	}
	findClosed := func(matches func(*core.Departure) bool) *core.Departure {
		return acc.FindDeparture(func(d *core.Departure) bool { return d.Why.IsByServer() && isSinceLastUse(d) && matches(d) })
	}
	// The client may have reconnected since its last delivery. Without a name, it cannot be told from others of its user.
	if id != nil && id.Name != "" {
		later := findClosed(func(d *core.Departure) bool {
			isLater := last == nil || d.At.After(last.At)
			return isLater && !d.IsRefusal && id.IsNamesake(d.Client)
		})
		if last = cmp.Or(later, last); last == nil {
			last = findClosed(func(d *core.Departure) bool { return id.IsNamesake(d.Client) })
		}
	}
	if last != nil {
		f.Departure, f.RefusedClient = describe(last), describe(acc.FindRefusalAfter(last))
		if f.RefusedClient != nil || last.Why.IsByServer() {
			return
		}
	}
	hasReceived := func(d *core.Departure) bool {
		return slices.ContainsFunc(c.holders.receivers[:], func(r receiver) bool { return isNamed(r.client) && r.client.IsNamesake(d.Client) })
	}
	f.Suspect = describe(cmp.Or(findClosed(hasReceived), findClosed(func(d *core.Departure) bool {
		isCommand := strings.HasPrefix(d.Client.Name, "midge ")
		return !isCommand && time.Since(d.At) < suspectMemory
	})))
}
