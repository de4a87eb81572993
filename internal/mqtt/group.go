package mqtt

// This file manages the consumer that the members of a shared subscription have in common. It exists as long as a
// session has the subscription with QoS 1.

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// The limits of a group's consumer. They are high, because each member has limits of its own, and must not use up those
// of the others.
const (
	maxGroupAckPending = 1 << 20
	maxGroupPulls      = 1 << 16
)

// groupConsumer describes the consumer of a group that a connection has joined.
type groupConsumer struct {
	name    string
	ackWait time.Duration // may differ from this server's setting
}

// announceMember tells the other servers what kind of member the shared filter f is; see protocol.MQTTMember.
func (c *Conn) announceMember(f filter, hasConsumer bool) {
	kind := protocol.MQTTMember
	if f.isParent {
		kind = protocol.MQTTParentMember
	}
	if hasConsumer {
		kind += protocol.MQTTConsumerSuffix
	}
	if old := c.memberKinds[f.key()]; old == nil || old.Queue() != kind {
		sub := c.account.subscribeHandler(string(f.groupSubject()), kind, refuseMsg)
		c.withdrawMember(f.key())
		setEntry(&c.memberKinds, f.key(), sub)
	}
}

// withdrawMember undoes announceMember for the filter with the given key, if it has been announced.
func (c *Conn) withdrawMember(key string) {
	sub := c.memberKinds[key]
	delete(c.memberKinds, key)
	c.removeInternalSub(&sub)
}

// refuseMsg is the handler of a subscription that exists only for other servers to see.
func refuseMsg(*core.Publisher, *core.Subscription, *core.Msg) bool { return false }

func (r *sessionRecord) isInGroup(key string) bool { return slices.Contains(r.Midge.Groups, key) }

// addGroup adds the key of a shared filter to the record in memory, and reports whether it is new.
func (r *sessionRecord) addGroup(key string) bool {
	isNew := !r.isInGroup(key)
	if isNew {
		r.Midge.Groups = append(r.Midge.Groups, key)
	}
	return isNew
}

// joinGroup stores the session's marker for the shared filter f, and creates the consumer unless it exists. The stored
// record must name the group already.
func (s *session) joinGroup(f filter) error {
	a := s.account
	g := a.storedGroup(f.key())
	if err := g.addMarker(s); err != nil {
		return err
	}
	name, err := g.open()
	if err != nil {
		return err
	}
	config := a.server.newConsumerConfig(name, a.messages.prefix+f.subject, "")
	info, err := a.messages.loadConsumer(name)
	if err == nil {
		err = json.Unmarshal(info.Config, config)
	} else if hasCode(err, codeConsumerNotFound) {
		config.MaxAckPending = maxGroupAckPending
		config.MaxWaiting = maxGroupPulls
		err = a.messages.createConsumer(config)
	}
	if err == nil {
		setEntry(&s.groupConsumers, f.key(), groupConsumer{name, config.AckWait})
	}
	return err
}

// leaveGroups leaves those of the session's groups that have one of the keys, and removes them from the record in
// memory.
func (s *session) leaveGroups(keys []string) error {
	for _, key := range keys {
		if !s.isInGroup(key) {
			continue
		}
		if err := s.leaveGroup(key); err != nil {
			return err
		}
		s.Midge.Groups = slices.DeleteFunc(s.Midge.Groups, func(k string) bool { return k == key })
	}
	return nil
}

// leaveGroup removes the session's marker, and deletes the consumer if that was the last. The session's record names
// the group until then, so that any server can finish the work.
func (s *session) leaveGroup(key string) error {
	a := s.account
	g := a.storedGroup(key)
	delete(s.groupConsumers, key)
	if err := g.deleteMarker(s); err != nil {
		return err
	}
	generation, recordSeq, err := g.closeIfEmpty()
	if generation == 0 {
		return err
	}
	name := g.consumerName(generation)
	if s.Clean && s.conn != nil {
		s.countGroupBacklogAsDropped(key, name)
	}
	if err := a.messages.deleteConsumer(name); err != nil {
		return err
	}
	return a.sessions.deleteMsg(a.requestDeadline(), recordSeq)
}

// countGroupBacklogAsDropped counts the messages that the last member of a group leaves behind.
func (s *session) countGroupBacklogAsDropped(key, consumer string) {
	info, err := s.account.messages.loadConsumer(consumer)
	if n := info.Pending + int64(info.AckPending); err == nil && n > 0 {
		s.account.core.RecordDropsOn(nil, drops.ClientClosed, n, func() drops.Record {
			return drops.Record{Subject: parseFilterKey(key).subject, To: s.conn.DescribeForDrop(), Messages: n}
		})
	}
}

// rejoinGroups makes sure that a resumed session is in the groups of its shared filters. It is not if an earlier
// version has written its record, or after a crash.
func (c *Conn) rejoinGroups() error {
	s := c.session
	var filters []filter
	mustSave := false
	for key, o := range s.Midge.Options {
		for _, f := range parseFilterKey(key).withParentFilter() {
			if f.group != "" && o.needsConsumer() && c.maySubscribe(&subscription{filter: f}) {
				filters = append(filters, f)
				mustSave = s.addGroup(f.key()) || mustSave
			}
		}
	}
	if mustSave {
		if err := s.saveWithoutUnacked(); err != nil {
			return err
		}
	}
	for _, f := range filters {
		err := s.joinGroup(f)
		if err != nil && !isTemporary(err) && !errors.Is(err, errRecordChanged) {
			// A limit must not lock out a session that needed no consumer before.
			c.account.warnf("the shared subscription of %.128q to %.128q is served from memory: %v", c.conn.Name(), f.subject, err)
			err = s.leaveGroups([]string{f.key()})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
