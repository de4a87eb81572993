package mqtt

// This file processes SUBSCRIBE and UNSUBSCRIBE.

import (
	"bytes"
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/protocol"
)

// filter is an MQTT topic filter, converted to a NATS subject.
type filter struct {
	subject  string
	group    string // the queue group of a shared subscription
	isParent bool   // the filter is the extra "a" for "a/#", which in MQTT also matches "a"
}

// parseFilter converts a topic filter. It returns false if the filter is invalid.
func parseFilter(text []byte) (f filter, ok bool) {
	if rest, shared := bytes.CutPrefix(text, []byte("$share/")); shared {
		var group []byte
		group, text, _ = bytes.Cut(rest, []byte("/"))
		if !topic.Valid(group) || len(text) == 0 {
			return f, false
		}
		f.group = string(topic.AppendSubject(nil, group))
	}
	f.subject, ok = topic.FilterToSubject(text)
	return f, ok
}

// key returns the filter's key in a session's record, which is also its subscription ID in core.
func (f filter) key() string {
	key := f.subject
	if f.group != "" {
		key = "$share " + f.group + " " + key
	}
	if f.isParent {
		key += protocol.MQTTParentSuffix
	}
	return key
}

// parseFilterKey is the inverse of key.
func parseFilterKey(key string) filter {
	switch f := strings.Split(key, " "); len(f) {
	case 2:
		return filter{subject: f[0], isParent: true}
	case 3, 4:
		return filter{group: f[1], subject: f[2], isParent: len(f) == 4}
	}
	return filter{subject: key}
}

// withParentFilter returns the filters that core needs for f: f itself, and its parent if f ends in "/#".
func (f filter) withParentFilter() []filter {
	if parent, ok := strings.CutSuffix(f.subject, ".>"); ok {
		return []filter{f, {subject: parent, group: f.group, isParent: true}}
	}
	return []filter{f}
}

// subscriptionOptions are the options of a subscription.
type subscriptionOptions struct {
	QoS               byte   `json:"qos,omitempty"`
	NoLocal           bool   `json:"no_local,omitempty"`
	RetainAsPublished bool   `json:"retain_as_published,omitempty"`
	ID                uint32 `json:"id,omitempty"`             // the Subscription Identifier
	KeepsConsumer     bool   `json:"keeps_consumer,omitempty"` // the QoS has been lowered to 0; see session_downgrade.go
}

// subscription is one subscription of a client in core.
type subscription struct {
	filter // immutable

	binding *core.Subscription // receives the consumer's messages; guarded by Conn.sessionMu

	// Guarded by Conn.mu.
	subscriptionOptions
	consumer string          // name of the consumer that delivers the stored messages; "" if there is none
	replay   *retainedReplay // nil unless retained messages are being sent
	member   *groupMember    // nil unless the subscription pulls from its group's consumer
	progress consumerProgress
	isBusy   bool // it holds its publishers back
}

func (c *Conn) maySubscribe(s *subscription) bool {
	rules := c.conn.Grant().Permissions
	return rules == nil || rules.MaySubscribe(s.subject, s.group)
}

// filterRequest is one filter of a SUBSCRIBE, with its outcome.
type filterRequest struct {
	filter
	subscriptionOptions
	allowed       []filter // the filters from withParentFilter that the user may subscribe to
	wantsRetained bool
	err           *packet.Error
	storeErr      error // why the streams have not taken the filter
}

func (c *Conn) handleSubscribe(s *packet.Subscribe) *packet.Error {
	if e := c.checkSubackSize(s); e != nil {
		return e
	}
	requests := make([]*filterRequest, len(s.Filters))
	for i, x := range s.Filters {
		requests[i] = c.newFilterRequest(x, s.SubscriptionID)
		if x.NoLocal && requests[i].group != "" {
			return packet.NewError(packet.ProtocolError, "a shared subscription cannot have No Local")
		}
	}
	for _, r := range requests {
		if r.group != "" { // another server would choose it for messages that it cannot take yet
			c.removeInactiveSubscriptions(r.allowed)
		}
	}
	c.storeSubscriptions(requests)
	codes := make([]packet.Code, len(requests))
	var replays []*retainedReplay
	var failure *packet.Error
	for i, r := range requests {
		codes[i] = packet.Code(r.QoS)
		if r.err == nil && r.group != "" {
			r.allowed, r.err = c.subscribeInCore(r.filter)
		}
		if r.err != nil {
			codes[i], failure = r.err.Code, cmp.Or(failure, r.err)
			continue
		}
		for _, f := range r.allowed {
			if rp := c.activateSubscription(f, r.subscriptionOptions, r.wantsRetained); rp != nil {
				replays = append(replays, rp)
			}
		}
	}
	for _, r := range requests {
		c.removeInactiveSubscriptions(r.allowed)
	}
	c.prefetchRetained(replays, time.Now().Add(cleanSessionWait))
	if sandbox := c.conn.Broker().Sandbox(); sandbox != nil {
		sandbox.AwaitInterest() // [B-3]
	}
	c.conn.Reply(packet.AppendSuback(nil, c.version, packet.SUBACK, s.ID, codes, c.ackReasonString(failure, len(codes))))
	c.startReplays(replays)
	for _, r := range requests {
		c.bindConsumers(r.allowed)
	}
	return nil
}

// newFilterRequest validates a filter and subscribes to it in core. A new subscription gets no messages until it is
// activated.
func (c *Conn) newFilterRequest(x packet.Filter, id uint32) *filterRequest {
	set := c.server.settings.Load()
	f, ok := parseFilter(x.Text)
	r := &filterRequest{filter: f, subscriptionOptions: subscriptionOptions{QoS: x.QoS, NoLocal: x.NoLocal, RetainAsPublished: x.RetainAsPublished, ID: id}}
	if c.isBridge {
		r.NoLocal, r.RetainAsPublished = f.group == "", true
	}
	if set.DowngradeQoS2 || f.group != "" {
		r.QoS = min(r.QoS, 1)
	}
	r.KeepsConsumer = r.QoS == 0 && c.hasConsumer(f)
	asksForRetained := x.RetainHandling == 0 || (x.RetainHandling == 1 && c.subs[f.key()] == nil)
	r.wantsRetained = f.group == "" && c.account.hasPersistence() && asksForRetained
	switch {
	case !ok || len(f.subject)+len(f.group) > set.maxSubjectLen():
		r.err = packet.NewError(packet.InvalidFilter, "invalid topic filter")
	case set.MaxSubTokens > 0 && subject.TokenCount(f.subject) > set.MaxSubTokens:
		r.err = packet.NewError(packet.NotAuthorized, protocol.TooManyTokens([]byte(f.subject)).Text)
	default:
		r.allowed, r.err = c.subscribeInCore(f)
	}
	return r
}

// subscribeInCore creates a core subscription for each filter in f.withParentFilter, and returns the filters that the
// user's permissions allow.
func (c *Conn) subscribeInCore(f filter) (allowed []filter, e *packet.Error) {
	if isInternalSubject([]byte(f.subject)) {
		return nil, packet.NewError(packet.NotAuthorized, "topics under $MQTT/ are reserved")
	}
	for _, part := range f.withParentFilter() {
		if part.isParent && !c.maySubscribe(&subscription{filter: part}) {
			break
		}
		switch err := c.addCoreSubscription(part); {
		case err == nil:
		case errors.Is(err, protocol.ErrMaxSubscriptions):
			if !c.conn.HasSID(part.key()) {
				c.server.log.Errorf("%s - %v", c.conn, err)
				c.removeInactiveSubscriptions(allowed)
				return nil, packet.NewError(packet.QuotaExceeded, err.Error())
			}
		case errors.Is(err, protocol.ErrInvalidSubject):
			return allowed, packet.NewError(packet.InvalidFilter, err.Error())
		default:
			return allowed, packet.NewError(packet.NotAuthorized, err.Error())
		}
		allowed = append(allowed, part)
	}
	return allowed, nil
}

// addCoreSubscription subscribes to f in core. A shared filter is announced before that, and until after
// removeCoreSubscription. Other servers would otherwise take it for a NATS member, and keep messages from its consumer.
func (c *Conn) addCoreSubscription(f filter) error {
	if f.group != "" && c.memberKinds[f.key()] == nil {
		c.announceMember(f, true)
	}
	err := c.conn.Subscribe([]byte(f.subject), []byte(f.group), []byte(f.key()))
	if err != nil && !c.conn.HasSID(f.key()) {
		c.withdrawMember(f.key())
	}
	return err
}

func (c *Conn) removeCoreSubscription(key string) {
	c.conn.UnsubscribeSID([]byte(key), 0)
	c.withdrawMember(key)
}

// removeInactiveSubscriptions removes from core the filters that have not been activated.
func (c *Conn) removeInactiveSubscriptions(filters []filter) {
	for _, f := range filters {
		if c.subs[f.key()] == nil {
			c.removeCoreSubscription(f.key())
		}
	}
}

// activateSubscription starts the deliveries for f, or changes their options. If wantsRetained is set, it returns the
// replay that the caller has to start.
func (c *Conn) activateSubscription(f filter, o subscriptionOptions, wantsRetained bool) *retainedReplay {
	key, consumer := f.key(), ""
	switch {
	case c.session == nil, !o.needsConsumer():
	case c.session.Consumers[key] != nil:
		consumer = c.session.Consumers[key].Durable
	default:
		consumer = c.session.groupConsumers[key].name
	}
	s, isNew := cmp.Or(c.subs[key], &subscription{filter: f}), c.subs[key] == nil
	if s.consumer != consumer {
		c.unbindConsumer(s)
	}
	if f.group != "" {
		defer c.announceMember(f, consumer != "")
	}
	delete(c.noLocalKeys, key)
	if o.NoLocal {
		setEntry(&c.noLocalKeys, key, struct{}{})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subs == nil {
		c.subs = make(map[string]*subscription)
	}
	if s.consumer != consumer {
		s.progress = consumerProgress{}
	}
	c.subs[key] = s
	s.subscriptionOptions = o
	s.consumer = consumer
	if !wantsRetained {
		return nil
	}
	return c.beginReplayLocked(s, isNew)
}

// bindConsumers starts the deliveries of the filters' consumers.
func (c *Conn) bindConsumers(filters []filter) {
	for _, f := range filters {
		switch s := c.subs[f.key()]; {
		case s == nil, s.consumer == "":
		case f.group != "":
			c.bindGroup(s)
		case c.session.Consumers[f.key()] != nil:
			c.bindConsumer(s, c.session.Consumers[f.key()])
		}
	}
	c.bindPubrelConsumer()
}

func (c *Conn) handleUnsubscribe(u *packet.Subscribe) *packet.Error {
	if e := c.checkSubackSize(u); e != nil {
		return e
	}
	codes := make([]packet.Code, len(u.Filters))
	var stored []filter
	for i, x := range u.Filters {
		f, ok := parseFilter(x.Text)
		switch {
		case !ok:
			codes[i] = packet.InvalidFilter
			continue
		case c.session != nil && c.session.hasFilter(f):
			stored = append(stored, f)
		case c.subs[f.key()] == nil:
			codes[i] = packet.NoSubscriptionExisted
		}
		for _, part := range f.withParentFilter() {
			c.deactivateSubscription(part.key())
		}
	}
	if len(stored) > 0 {
		c.updatePartSize()
		if err := c.session.removeFilters(stored); err != nil {
			return toPacketError(err)
		}
	}
	c.conn.Reply(packet.AppendSuback(nil, c.version, packet.UNSUBACK, u.ID, codes, nil))
	return nil
}

// deactivateSubscription removes a subscription. The messages that are in the window already are still delivered.
func (c *Conn) deactivateSubscription(key string) {
	if s := c.subs[key]; s != nil {
		c.removeCoreSubscription(key)
		c.unbindConsumer(s)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.subs, key)
		delete(c.noLocalKeys, key)
		s.consumer = ""
		c.endReplayLocked(s.replay)
	}
}
