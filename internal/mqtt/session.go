package mqtt

// This file opens, resumes and closes the stored session of a connection.

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
)

// takeoverWait is how long a CONNECT waits for another server to store the session and unsubscribe from its consumers.
const takeoverWait = time.Second

// maxDiscarded limits the number of session removals that are queued while the streams are unavailable.
const maxDiscarded = 1 << 20

// A client ID may have 64 KiB, so the removal for an ID over maxShortIDBytes waits only among maxDiscardedWithLongID
// others.
const (
	maxShortIDBytes        = 256
	maxDiscardedWithLongID = 1024
)

// cleanConnect identifies a CONNECT that discards the stored session.
type cleanConnect struct {
	token string
	at    mono.Time
	tried chan struct{} // closed when the CONNECT's own attempt has ended
}

// isLeftToSweeper reports whether the CONNECT's own attempt has ended. Another one would only add to the queue in which
// that waits.
func (c cleanConnect) isLeftToSweeper() bool {
	select {
	case <-c.tried:
		return true
	default:
		return false
	}
}

// discardStoredSession removes the stored session for a clean CONNECT. If the streams do not respond in time, the
// removal is left to the sweeper.
func (c *Conn) discardStoredSession() {
	a := c.account
	by := cleanConnect{c.token, mono.Now(), make(chan struct{})}
	a.mu.Lock()
	if len(a.discarded) < maxDiscarded {
		a.discarded[c.clientID] = by
	}
	a.mu.Unlock()
	c.server.deps.Broker.Go("mqtt discard", func() {
		defer close(by.tried)
		c.awaitPreviousSession()
		if err := a.removeDiscardedSession(c.clientID, by); err != nil {
			c.server.log.Debugf("%s - MQTT: a stored session will be removed later: %v", c.conn, err)
		}
	})
	c.server.await(by.tried, cleanSessionWait)
}

// removeDiscardedSession removes the stored session of a client ID on behalf of a clean CONNECT.
func (a *account) removeDiscardedSession(clientID string, by cleanConnect) error {
	for a.isDiscardedBy(clientID, by) {
		s, err := a.loadSession(clientID)
		a.mu.Lock()
		isDue := a.discarded[clientID] == by
		mayWait := len(clientID) <= maxShortIDBytes || len(a.discarded) <= maxDiscardedWithLongID
		a.mu.Unlock()
		if !isDue {
			return nil
		}
		// If the removal was delayed, a newer connection on another server may own the session by now. Keep the session
		// then.
		if err == nil && (!isLaterToken(s.Midge.Owner, by.token) || mono.Since(by.at) < cleanSessionWait) {
			err = s.remove(a.server.newOwnerToken()) // the connection's own token could pass for that of its new record
		}
		if errors.Is(err, errRecordChanged) {
			continue
		}
		if isTemporary(err) && mayWait {
			return err
		}
		a.mu.Lock()
		if a.discarded[clientID] == by {
			delete(a.discarded, clientID)
		}
		a.mu.Unlock()
		return nil
	}
	return nil
}

// isDiscardedBy reports whether the removal of a client ID's stored session is still up to the given CONNECT.
func (a *account) isDiscardedBy(clientID string, by cleanConnect) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.discarded[clientID] == by
}

// openSession creates or resumes the stored session, and reports whether it resumed one. If there is nothing to
// resume and creates is false, it leaves c.session nil.
func (c *Conn) openSession(creates bool) (present bool, err error) {
	a := c.account
	c.awaitPreviousSession()
	a.mu.Lock()
	discardedBy, discarded := a.discarded[c.clientID]
	delete(a.discarded, c.clientID)
	a.mu.Unlock()
	if discardedBy.token == c.token {
		a.awaitWhileBusy(discardedBy.tried) // the CONNECT may have begun to remove the session
	}
	err = errRecordChanged
	for start := time.Now(); errors.Is(err, errRecordChanged) && !c.isClosing(); {
		present, err = c.claimSession(c.cleanStart || discarded || c.accepted.Load(), creates, time.Since(start) < takeoverWait)
	}
	if err != nil && discarded {
		a.mu.Lock()
		a.discarded[c.clientID] = discardedBy
		a.mu.Unlock()
	}
	if err != nil || !present {
		return false, err
	}
	s := c.session
	if err := s.deleteUnusedConsumers(s.listConsumerKeys()); err != nil {
		return true, err
	}
	if err := c.rejoinGroups(); err != nil {
		return true, err
	}
	err = c.resumeConsumers()
	if err != nil || s.Pubrel == nil {
		return true, err
	}
	_, err = a.pubrels.loadOrRecreateConsumer(s.Pubrel)
	if err == nil {
		s.storedPubrels, err = c.loadPubrels()
	}
	return true, err
}

// claimSession makes c the owner of the stored session. If awaitsTakeover is set and the client is still connected to
// another server, it pauses and returns errRecordChanged, so that the caller retries. That gives the other server time
// to save its unacknowledged deliveries.
func (c *Conn) claimSession(cleanStart, creates, awaitsTakeover bool) (present bool, err error) {
	a := c.account
	s, err := a.loadSession(c.clientID)
	if err != nil {
		return false, err
	}
	if c.accepted.Load() && !s.Clean && s.Midge.Server != "" && isLaterToken(s.Midge.Owner, c.token) {
		return false, errTakenOver // this server has missed the announcement of the later connection
	}
	if awaitsTakeover && s.Midge.Server != c.server.instance && a.isServerRunning(s.Midge.Server) {
		c.server.sleepUnlessStopped(retryPause)
		return false, errRecordChanged
	}
	present = !cleanStart && s.isResumable()
	if !present {
		if !creates {
			return false, s.remove(c.token)
		}
		if s.seq != 0 {
			if err := s.deleteAllButRecord(c.token); err != nil {
				return false, err
			}
		}
		s.sessionRecord = sessionRecord{ID: c.clientID}
	}
	// Save the record without the unacknowledged deliveries, because that list would be out of date after a crash.
	old := s.Midge
	more, parts, err := s.loadOverflow()
	if err != nil {
		return false, err
	}
	s.Midge = sessionExtension{
		Expiry: c.requestedExpiry, Owner: c.token, Server: c.server.instance, Cluster: c.server.settings.Load().Cluster,
		Options: old.Options, Groups: old.Groups,
	}
	if err := s.save(); err != nil {
		return false, err
	}
	a.deleteParts(parts)
	c.session = s
	s.conn = c.conn
	s.wasClosed = old.Closed || !present
	s.Midge.Open = append(old.Open, more...)
	a.mu.Lock()
	c.ownsRecord = true
	a.mu.Unlock()
	return present, nil
}

// resumeDeliveries restores the subscriptions of a resumed session, and sends again what was not acknowledged.
func (c *Conn) resumeDeliveries() {
	s, w := c.session, &c.window
	c.mu.Lock()
	w.knowsOpen, w.loading = s.wasClosed, true // new messages wait until the unacknowledged ones are restored
	c.mu.Unlock()
	var active []filter
	for key, o := range s.filters() {
		allowed, e := c.subscribeInCore(parseFilterKey(key))
		if e != nil {
			c.removeInactiveSubscriptions(allowed)
			continue
		}
		for _, f := range allowed {
			c.activateSubscription(f, o, false)
		}
		active = append(active, allowed...)
	}
	var unconfirmed []*delivery
	c.withLockIfOpen(func(p *core.Publisher) {
		newer := w.waiting
		w.waiting, w.loading = nil, false
		unconfirmed = c.restorePubrelsLocked(p)
		for _, o := range s.Midge.Open {
			c.restoreUnackedLocked(p, o)
		}
		w.waiting = append(w.waiting, newer...)
		c.sendWaitingLocked(p)
	})
	s.storedPubrels, s.Midge.Open = nil, nil
	c.bindConsumers(active)
	for _, d := range unconfirmed {
		c.server.withPublisher(func(p *core.Publisher) { c.confirmAck(p, d, firstAttemptTimeout) })
	}
}

// restorePubrelsLocked adds the session's stored PUBRELs to the window and sends them. It returns those whose
// messages a consumer may deliver again.
func (c *Conn) restorePubrelsLocked(p *core.Publisher) (unconfirmed []*delivery) {
	w := &c.window
	if len(c.session.storedPubrels) == 0 {
		return nil
	}
	byConsumer := make(map[string]*subscription)
	for _, s := range c.subs {
		if s.consumer != "" {
			byConsumer[s.consumer] = s
		}
	}
	for _, d := range c.session.storedPubrels {
		if d.id == 0 || w.byID[d.id] != nil || len(w.byID) >= maxWindow {
			c.queuePubrelAckLocked(d.pubrelSeq)
			continue
		}
		if s := byConsumer[d.source.Consumer]; s != nil {
			d.sub, d.isUnconfirmed = s, true
		}
		w.add(d)
		c.sendPubrelLocked(p, d)
		if d.isUnconfirmed {
			unconfirmed = append(unconfirmed, d)
		}
	}
	return unconfirmed
}

// restoreUnackedLocked adds a delivery of an earlier connection to the window.
func (c *Conn) restoreUnackedLocked(p *core.Publisher, o unackedDelivery) {
	w := &c.window
	d := &delivery{sub: c.subs[o.Filter], id: o.ID, dup: o.ID != 0, message: o.message()}
	d.parseHeader()
	d.qos, d.retain = o.QoS, o.Retain
	if d.sub == nil && o.Subject != nil { // an UNSUBSCRIBE does not end the deliveries that are in the window
		d.sub = &subscription{filter: parseFilterKey(o.Filter)}
	}
	if o.QoS != 1 && o.QoS != 2 {
		return
	}
	if o.ID == 0 {
		if d.sub != nil {
			w.add(d)
		}
		return
	}
	if w.byID[o.ID] != nil || len(w.byID) >= maxWindow {
		return
	}
	isUnsubscribedQoS2 := !o.Released && d.sub == nil && o.QoS == 2 && c.session.Consumers[o.Filter] == nil
	if o.Released || isUnsubscribedQoS2 {
		// After an UNSUBSCRIBE the message is gone, but the client may still hold its identifier.
		d.state, d.sub = stateReleased, &subscription{}
		w.add(d)
		c.sendPubrelLocked(p, d)
		return
	}
	if d.sub == nil || (o.Seq != 0 && d.sub.consumer == "") {
		return
	}
	if o.Seq != 0 {
		d.source, d.unloaded = deliverySource{d.sub.consumer, o.Seq}, true
	}
	w.add(d)
}

// closeSession marks the stored session as disconnected, and saves its unacknowledged deliveries, which are listed in
// open. If the session's expiry is 0, it removes the session instead. After a failure, the sweeper later notices that
// the session has no connection.
func (c *Conn) closeSession(open []unackedDelivery) {
	s := c.session
	var err error
	switch {
	case s.Midge.Expiry == 0 && !c.isPersistent && c.accepted.Load():
		err = s.removeClean()
	case s.Midge.Expiry == 0:
		err = s.remove(c.token)
	default:
		// Append to Open, because it still holds the previous connection's deliveries if this connection's CONNECT has
		// failed.
		s.Midge.Server = ""
		s.Midge.Cluster = ""
		s.Midge.Ended = time.Now().UTC()
		c.account.sessionEnds.note(s)
		s.Midge.Closed = s.wasClosed || c.accepted.Load()
		drained := c.releaseDrainedConsumers()
		err = c.saveWithUnacked(append(s.Midge.Open, open...))
		if err == nil { // the record shows that no later connection uses them
			err = s.deleteUnusedConsumers(drained)
		}
	}
	if err != nil && !errors.Is(err, errRecordChanged) {
		c.account.warnf("the end of the connection of %.128q cannot be stored: %v", c.conn.Name(), err)
	}
}
