package mqtt

// This file manages the consumer that the members of a shared subscription have in common. It exists as long as a
// session has the subscription with QoS 1. Each such session stores a marker next to its unreleased messages of QoS 2,
// so that the last one to leave can tell, even if the servers of other members are cut off.

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// The limits of a group's consumer. They are high, because each member has limits of its own, and must not use up those
// of the others.
const (
	maxGroupAckPending = 1 << 20
	maxGroupPulls      = 1 << 16
)

// groupConsumerName returns the name of the consumer for the key of a shared filter. It depends on the domain, because
// acknowledgements also reach the streams of other domains.
func (a *account) groupConsumerName(key string) string {
	sum := sha256.Sum256([]byte(*a.streamDomain.Load() + " " + key))
	return "share-" + hex.EncodeToString(sum[:16])
}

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
	name := a.groupConsumerName(f.key())
	marker := func(int) string { return a.qos2SubjectPrefix(s.ID) + name }
	// A full stream would refuse even a marker that it has, and so the member that comes to empty it.
	_, seqs, err := s.loadParts(1, marker)
	if err == nil && seqs[0] == 0 {
		_, err = s.storeParts([][]byte{nil}, marker)
	}
	if err != nil {
		return err
	}
	a.awaitGroupEnds()
	if _, err := a.messages.loadConsumer(name); !hasCode(err, codeConsumerNotFound) {
		return err
	}
	config := a.server.newConsumerConfig(name, a.messages.prefix+f.subject, "")
	config.MaxAckPending = maxGroupAckPending
	config.MaxWaiting = maxGroupPulls
	return a.messages.createConsumer(config)
}

// awaitGroupEnds waits for the sessions of this server that may have missed a new marker, and be deleting its consumer.
func (a *account) awaitGroupEnds() {
	a.groupEndMu.Lock()
	defer a.groupEndMu.Unlock()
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

// leaveGroup removes the session's marker, and deletes the consumer if that was the last. If a member joins on another
// server just before the deletion, it finds the consumer missing, and is closed.
func (s *session) leaveGroup(key string) error {
	a := s.account
	name := a.groupConsumerName(key)
	if err := s.purgeState(name); err != nil {
		return err
	}
	a.groupEndMu.Lock()
	defer a.groupEndMu.Unlock()
	for _, client := range []string{"*.", hashedIDPrefix + "*."} {
		query := object{"seq": 1, "next_by_subj": a.qos2in.prefix + client + name}
		_, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.MSG.GET."+a.qos2in.name, query)
		if !hasCode(err, codeNoMessage, codeStreamNotFound) {
			return err // nil if there is another member
		}
	}
	if s.Clean && s.conn != nil {
		s.countGroupBacklogAsDropped(key, name)
	}
	return a.messages.deleteConsumer(name)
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
			if f.group != "" && o.QoS > 0 && c.maySubscribe(&subscription{filter: f}) {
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
		if err != nil && !isTemporary(err) { // a limit must not lock out a session that needed no consumer before
			c.account.warnf("the shared subscription of %.128q to %.128q is served from memory: %v", c.conn.Name(), f.subject, err)
			err = s.leaveGroups([]string{f.key()})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
