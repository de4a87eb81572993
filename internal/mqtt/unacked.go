package mqtt

// This file keeps the messages that a closed connection has not acknowledged, and that no consumer can deliver again.
//

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxInlineBytes limits the total size of the messages in a session's record.
const maxInlineBytes = 64 << 10

// overflow names the unacknowledged messages that do not fit into a session's record. They are a JSON list of
// unackedDelivery, cut into parts.
type overflow struct {
	Name  string `json:"name"`
	Parts int    `json:"parts"`
}

// closeWindow empties the window of a closed connection. It returns the deliveries that the session's next connection
// has to complete. The messages of shared subscriptions go to another member if there is one. Messages that exist only
// in memory and are not kept are counted as dropped.
func (c *Conn) closeWindow(why drops.Reason) (open []unackedDelivery) {
	c.renewalMu.Lock()
	c.mu.Lock()
	w := c.window
	c.window = deliveryWindow{}
	c.mu.Unlock()
	c.renewalMu.Unlock()
	w.endHold()
	if w.resendTimer != nil {
		w.resendTimer.Stop()
	}
	isResumable := c.sessionLifetime() > 0
	space := c.server.settings.Load().pacedPending() / 2 // for unsent messages, so that the next connection does not begin as a slow consumer
	all := append(w.listUnacked(), slices.DeleteFunc(w.waiting, func(d *delivery) bool { return d.id != 0 })...)
	if isResumable && slices.ContainsFunc(all, func(d *delivery) bool { return d.sub != nil && d.sub.group != "" }) {
		// Workers often stop together, and a message is lost if it goes to a server whose member has just left.
		c.server.sleepUnlessStopped(retryPause)
	}
	for _, d := range all {
		switch {
		case d.member != nil && c.returnToGroup(d, isResumable):
		case !isResumable && d.source.Seq != 0 && d.state == stateWaiting && (d.subject != nil || d.unloaded):
			c.dropDelivery(d, why)
		case d.pubrelSeq != 0, d.source.Seq != 0 && d.id == 0: // can be restored from the streams alone
		case d.source.Seq != 0:
			open = append(open, d.toUnacked())
		case d.sub.group != "" && c.offerToSharedGroup(d.sub.filter, &d.message):
		case isResumable && d.id != 0:
			open = append(open, d.toUnacked())
		case d.isRetained:
		case isResumable && d.qos > 0 && d.size() <= space:
			space -= d.size()
			open = append(open, d.toUnacked())
		case d.state == stateWaiting, d.sub.group != "":
			c.dropDelivery(d, why)
		}
	}
	return open
}

// countPendingAsDropped counts the messages that the consumers of an ending session have yet to deliver. The client's
// next connection may be waiting, so it gives up soon if the stream does not respond.
func (c *Conn) countPendingAsDropped(why drops.Reason) {
	a, deadline := c.account, time.Now().Add(firstAttemptTimeout)
	for _, config := range c.session.Consumers {
		info, err := a.requestJetStreamAPI(a.messages, deadline, "CONSUMER.INFO."+a.messages.name+"."+config.Durable, nil)
		if err != nil {
			return
		}
		if info.Pending > 0 {
			a.core.RecordDropsOn(nil, why, info.Pending, func() drops.Record {
				return drops.Record{Subject: strings.TrimPrefix(config.FilterSubject, a.messages.prefix), To: c.conn.DescribeForDrop(), Messages: info.Pending}
			})
		}
	}
}

// offerToSharedGroup delivers in to a member of a shared subscription, and reports whether there was one.
func (c *Conn) offerToSharedGroup(f filter, in *message) (taken bool) {
	c.server.withPublisher(func(p *core.Publisher) {
		m := c.account.pushMsg(p, in.subject, in.header, in.payload)
		m.Reply = in.reply
		taken = p.PublishToMQTTShare(f.group, f.subject, f.isParent, m)
		p.PopFrame()
	})
	return taken
}

func (o *unackedDelivery) message() message {
	return message{subject: o.Subject, header: o.Header, payload: o.Payload}
}

// saveWithUnacked saves the record of a closed connection's session, with the unacknowledged deliveries in list.
func (c *Conn) saveWithUnacked(list []unackedDelivery) error {
	s := c.session
	var inline, rest []unackedDelivery
	space := min(maxInlineBytes, c.maxStoredBytes())
	for _, o := range list {
		if m := o.message(); m.subject != nil {
			space -= m.size()
		}
		if o.Subject != nil && space < 0 {
			rest = append(rest, o)
		} else {
			inline = append(inline, o)
		}
	}
	var restErr error
	c.updatePartSize()
	s.Midge.Open = inline
	if len(rest) > 0 {
		s.Midge.Overflow, restErr = s.storeOverflow(rest)
	}
	err := s.save()
	if err != nil {
		// If another server has taken the session, the client is about to join its groups there.
		c.abandonUnacked(list, errors.Is(err, errRecordChanged))
	} else if restErr != nil {
		c.account.warnf("the unacknowledged messages of %.128q cannot be stored: %v", c.conn.Name(), restErr)
		c.abandonUnacked(rest, false)
	}
	return err
}

// maxStoredBytes returns how much message data may go into one write of session state. Even after two rounds of base64,
// the API's response to a read of it then fits into max_payload.
func (c *Conn) maxStoredBytes() int64 {
	return max(int64(c.maxInputSize()-maxPacketOverhead)/4, 1)
}

// updatePartSize adapts the size of the session's parts to the connection's limits, which a reload may have changed.
func (c *Conn) updatePartSize() { c.session.maxPartBytes = int(min(maxPartBytes, c.maxStoredBytes())) }

// abandonUnacked offers the messages that the session has failed to keep to their shared subscriptions, and counts the
// others as dropped. If awaitsMember is set, it waits up to takeoverWait for a member.
func (c *Conn) abandonUnacked(list []unackedDelivery, awaitsMember bool) {
	pauses := 0
	if awaitsMember {
		pauses = int(takeoverWait / retryPause)
	}
	for _, o := range list {
		m, f := o.message(), parseFilterKey(o.Filter)
		if m.subject == nil {
			continue
		}
		taken := f.group != "" && c.offerToSharedGroup(f, &m)
		for ; f.group != "" && !taken && pauses > 0; pauses-- {
			if !c.server.sleepUnlessStopped(retryPause) {
				break
			}
			taken = c.offerToSharedGroup(f, &m)
		}
		if !taken {
			c.dropDelivery(&delivery{message: m}, drops.ClientClosed)
		}
	}
}

func (s *session) overflowSubject(o *overflow, part int) string {
	return s.account.qos2SubjectPrefix(s.ID) + "open-" + o.Name + "-" + strconv.Itoa(part)
}

// storeOverflow stores list in parts.
func (s *session) storeOverflow(list []unackedDelivery) (*overflow, error) {
	data, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > maxParts*int64(s.maxPartBytes) {
		return nil, errTooManyParts
	}
	parts := slices.Collect(slices.Chunk(data, s.maxPartBytes))
	o := &overflow{Name: rand.Text()[:12], Parts: len(parts)}
	if _, err := s.storeParts(parts, func(i int) string { return s.overflowSubject(o, i) }); err != nil {
		return nil, err
	}
	return o, nil
}

// loadOverflow returns the deliveries in the session's overflow, if it has one, and the stream sequences of the parts.
func (s *session) loadOverflow() (list []unackedDelivery, seqs []uint64, err error) {
	o := s.Midge.Overflow
	if o == nil || o.Parts <= 0 || o.Parts > maxParts {
		return nil, nil, nil
	}
	parts, seqs, err := s.loadParts(o.Parts, func(i int) string { return s.overflowSubject(o, i) })
	if err == nil && (slices.Contains(seqs, 0) || json.Unmarshal(slices.Concat(parts...), &list) != nil) {
		s.account.warnf("skipped unacknowledged messages of %.128q, which cannot be read", s.ID)
		list = nil
	}
	return list, seqs, err
}
