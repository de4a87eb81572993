package explain

// This file has a server's part in the explanation of another server. [I-1]

import (
	"cmp"
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// Arrival describes a message as it arrives over a link.
type Arrival struct {
	Kind        trace.Kind `json:"kind"`
	From        string     `json:"from"` // the sending server's id
	FromAccount string     `json:"from_account"`
	Account     string     `json:"account,omitempty"` // empty if the sender does not know the name
	Subject     string     `json:"subject"`
	Size        int64      `json:"size,omitempty"`
	Origin      string     `json:"origin,omitempty"` // the leafnode cluster that the message came from
	Queues      []string   `json:"queues,omitempty"` // the queue groups that it is sent for
	// Unsent is set if the message would not be sent. The question is then who misses it.
	Unsent bool `json:"unsent,omitempty"`
	// ExportAt is the position of the export permission in the sender's cluster block.
	ExportAt string `json:"export_at,omitempty"`
	// IsIsolated is set if the message comes from another leafnode, and the link is isolated.
	IsIsolated bool `json:"isolated,omitempty"`
	// IsolationAt is the position of request_isolation in the sender's leafnode remote.
	IsolationAt string `json:"isolation_at,omitempty"`
	// HubAt is the position of the option hub in that remote.
	HubAt string `json:"hub_at,omitempty"`
}

// Visit is what happens to an arriving message on one server.
type Visit struct {
	Error string `json:"error,omitempty"` // why the server cannot tell; the other fields are then empty
	// Obstacle is the rule of the link that stops the message. The other fields say what would happen without it.
	Obstacle  *Obstacle         `json:"obstacle,omitempty"`
	Steps     []Step            `json:"steps,omitempty"`
	Notes     []Step            `json:"notes,omitempty"`
	Stops     []Obstacle        `json:"stops,omitempty"`
	Streams   []ClusteredStream `json:"streams,omitempty"`
	Receivers []Receiver        `json:"receivers,omitempty"`
	Links     []Link            `json:"links,omitempty"`
	Outages   []Outage          `json:"outages,omitempty"`

	// Denial describes a subscription to the subject that this server has refused, or else a subscriber that has left
	// it.
	Denial *MissingSubscriber `json:"denial,omitempty"`
	// Isolation is set if the sender is not told of the subscriptions of leafnodes, and has therefore not sent the
	// message.
	Isolation *Obstacle `json:"isolation,omitempty"`
	// OtherQueues are the queue groups that this server knows for the subject, and that the message is not sent for.
	OtherQueues     []string `json:"other_queues,omitempty"`
	WeightedMapping *Step    `json:"weighted_mapping,omitempty"` // see Answer
	LostPercent     int      `json:"lost_percent,omitempty"`     // see Answer
	// HubAt is the position of the option hub in this server's remote for the link.
	HubAt string `json:"hub_at,omitempty"`

	// MoreReceivers and MoreLinks count what was left out to fit max_payload. MoreLinks counts only links with
	// interest.
	MoreReceivers int `json:"more_receivers,omitempty"`
	MoreLinks     int `json:"more_links,omitempty"`
}

// Arrive explains what this server does with a message that arrives on the link end, in the named account.
func (w *Model) Arrive(a Arrival, end *LinkEnd, account string) *Visit {
	acc := w.accounts[account]
	switch {
	case !subject.ValidLiteral(a.Subject):
		return &Visit{Error: fmt.Sprintf("%q is not a subject to publish to", a.Subject)}
	case acc == nil:
		return &Visit{}
	}
	k := &deliveryWalk{model: w, arrivedOver: end, result: &Answer{Question: Question{Subject: a.Subject, Account: account, Size: a.Size}}}
	v := new(Visit)
	rule := access.FindDenyingRule(end.Rules.Receive, a.Subject)
	switch {
	case end.Kind != trace.Leaf: // the server that first received the message has applied the mappings and imports
		k.deliverInAccount(acc, a.Subject, nil)
		if a.Unsent {
			k.refuseHiddenSubscriptions(a)
		} else {
			rule = nil // a route takes every message
		}
	case end.Admits(a.Subject, false):
		rule = nil
		k.mapAndPublish(acc, a.Subject, nil)
	default:
		if rule == nil {
			rule = &access.LinkRule{Option: access.LeafnodePublish}
		}
		k.mapAndPublish(acc, a.Subject, nil)
	}
	if k.deniedSubject != "" && !k.publishPermitted { // the mapping lets no message pass
		v.Obstacle, k.stops = k.newMappedObstacle(k.deniedSubject), nil
		k.deliverInAccount(acc, k.deniedSubject, nil)
	}
	if rule != nil {
		v.Obstacle = w.newObstacle(end, rule, a.Subject, true)
	}
	if end.Remote != nil && end.Remote.Hub {
		v.HubAt = w.options.RemotePos(end.Remote, "hub").String()
	}
	if a.Unsent && end.IsIsolated {
		v.Isolation = w.newIsolationObstacle(end, a.IsolationAt, end.Peer, w.Server)
	}
	if a.IsIsolated && end.Remote != nil && end.Remote.RequestIsolation {
		v.Obstacle = w.newRequestedIsolationObstacle(end)
	}
	if a.Unsent && end.IsSpoke {
		k.refuseUnannouncedLinks(a)
	}
	k.noteLoss()
	v.WeightedMapping = k.result.WeightedMapping
	v.LostPercent = k.result.LostPercent
	v.OtherQueues = k.otherQueues
	v.Steps = k.result.Steps
	v.Notes = k.result.Notes
	v.Stops = k.stops
	v.Streams = k.streams
	v.Receivers = k.result.Receivers
	v.Links = k.links
	return v
}

// refuseUnannouncedLinks marks the gateways and the other hubs of a spoke, whose interest it does not announce to its
// hub. [L-11]
func (k *deliveryWalk) refuseUnannouncedLinks(a Arrival) {
	end := k.arrivedOver
	at := cmp.Or(a.HubAt, k.model.locateRemote(end.Remote))
	for i := range k.links {
		l, behind := &k.links[i], "its gateways"
		if l.End.IsSpoke {
			behind = "another hub"
		}
		isUnannounced := l.Arrival.Kind == trace.Gateway || l.End.IsSpoke
		if isUnannounced && l.HasInterest && l.Obstacle == nil {
			text := fmt.Sprintf("it cannot go from %s to %s: a leafnode does not tell its hub of the subscriptions behind %s",
				nameServer(end.Peer), nameServer(k.model.Server), behind)
			l.Obstacle = &Obstacle{Rule: ByLink, Step: Step{text, at}, Remedy: ownRemoteRemedy}
		}
	}
}

// checkMappedArrival reports whether a message from a leafnode may have subj as the result of a mapping. [L-14]
func (k *deliveryWalk) checkMappedArrival(subj string) bool {
	if subj == k.result.Subject || k.arrivedOver.Admits(subj, true) {
		return true
	}
	k.stops, k.deniedSubject = append(k.stops, *k.newMappedObstacle(subj)), subj
	return false
}

// newMappedObstacle describes how the permission of a leafnode's user denies subj as the result of a mapping.
func (k *deliveryWalk) newMappedObstacle(subj string) *Obstacle {
	end, rule := k.arrivedOver, &access.LinkRule{Option: access.LeafnodePublish}
	for _, r := range end.Rules.Receive {
		if r.Option == access.LeafnodePublish {
			rule.Deny = r.Deny
		}
	}
	o := k.model.newObstacle(end, rule, subj, true)
	o.Text += fmt.Sprintf(", and account %s there maps %q to %q", k.result.Account, k.result.Subject, subj)
	return o
}

// refuseHiddenSubscriptions marks the receivers whose subscriptions the sender does not know because of the permissions
// of a cluster.
func (k *deliveryWalk) refuseHiddenSubscriptions(a Arrival) {
	end := k.arrivedOver
	find := func(pattern string) *Obstacle {
		for i := range end.Rules.Receive {
			if r := &end.Rules.Receive[i]; r.HidesSubscription(pattern) {
				o := k.model.newObstacle(end, r, pattern, true)
				o.Text += fmt.Sprintf(", which hides the subscription to %q", pattern)
				if r.IsPeers {
					o.At, o.IsPeers = a.ExportAt, false
				}
				return o
			}
		}
		return nil
	}
	for i := range k.result.Receivers {
		r := &k.result.Receivers[i]
		if o := find(r.Subject); o != nil {
			r.refuse(o)
		}
	}
	for i := range k.links {
		l := &k.links[i]
		for _, pattern := range l.Patterns {
			if l.Obstacle == nil {
				l.Obstacle = find(pattern)
			}
		}
	}
}
