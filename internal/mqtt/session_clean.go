package mqtt

// This file gives consumers to the subscriptions of a clean session, so that its messages of QoS 1 and 2 outlast a
// broken link or a busy client.
//
// If the streams run in this process, a crash ends the consumers along with the connection. So they are kept in memory,
// and nothing about the session is written. Otherwise, and if it joins a group, the session has a record with an expiry
// of 0, by which any server can remove what it has left.

import (
	"errors"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/mqtt/packet"
)

var errStreamsAppeared = packet.NewError(packet.UnspecifiedError, "JetStream has become available: reconnect to subscribe with consumers")

// storeCleanFilters is like storeFilters for a clean session, whose record has only the filters that need a consumer or
// have had one.
func (c *Conn) storeCleanFilters(requests []*filterRequest) {
	requests = slices.DeleteFunc(slices.Clone(requests), func(r *filterRequest) bool {
		isStored := c.session != nil && c.session.hasFilter(r.filter)
		return r.err != nil || !(isStored || r.needsConsumer())
	})
	if len(requests) == 0 {
		return
	}
	a := c.account
	joinsGroup := slices.ContainsFunc(requests, func(r *filterRequest) bool { return r.group != "" })
	err := c.createCleanSession(joinsGroup || !a.hasOwnStreams.Load())
	if errors.Is(err, errNoResponders) {
		a.hasMetNoResponders.Store(true)
	}
	hasLinks := c.server.settings.Load().HasLinks
	switch {
	case err == nil:
		c.storeFilters(requests)
	case isNoJetStream(err), errors.Is(err, errStreamNotCreated), a.isAPIAbsent():
		c.lacksStreams.Store(hasLinks)
		return
	case errors.Is(err, errTakenOver):
		c.fail(err)
	}
	// Within one server, holding the publishers back loses nothing either, so a limit need not refuse the filter.
	isRecordExact := c.session == nil || !c.session.hasLeftovers
	for _, r := range requests {
		if err != nil {
			r.storeErr = err
		}
		if !hasLinks && isRecordExact && !isTemporary(r.storeErr) {
			r.storeErr = nil
		}
	}
}

// isAPIAbsent reports whether the API has had no responders for a whole timeout, and has never responded. No server may
// have JetStream then. Nothing that this server has acknowledged can be in a stream.
func (a *account) isAPIAbsent() bool {
	return a.hasMetNoResponders.Load() && a.streamDomain.Load() == nil
}

// createCleanSession sets c.session, unless that has been done. If needsRecord is set, it also stores the session.
func (c *Conn) createCleanSession(needsRecord bool) error {
	a, old := c.account, c.session
	switch {
	case old != nil && !(old.isUnstored && needsRecord):
		return nil
	case !a.mayHavePersistence(), a.isAPIAbsent():
		return &apiError{Code: codeNotEnabled}
	case a.messages.isRefused.Load() && !a.messages.isReachable():
		return errStreamNotCreated
	case !a.messages.ready.Load():
		if err := a.messages.ensureExistsJointly(); err != nil {
			return err
		}
	}
	if !needsRecord {
		c.session = &session{account: a, conn: c.conn, sessionRecord: sessionRecord{ID: c.clientID}, isUnstored: true}
		return nil
	}
	_, err := c.openSession(true)
	if s := c.session; old != nil && s != old {
		s.Subs, s.Midge.Options = old.Subs, old.Midge.Options
		s.Consumers = old.Consumers
		s.numFilters, s.hasLeftovers = old.numFilters, old.hasLeftovers
	}
	return err
}

// removeClean is like remove for the clean session of a connection that has ended. Such a session cannot be resumed,
// and has no exchanges of QoS 2 in the streams, which spares two requests.
func (s *session) removeClean() error {
	if s.log != nil {
		return s.remove(s.Midge.Owner)
	}
	s.Clean = true
	if err := s.deleteConsumers(s.listConsumerKeys()); err != nil || s.isUnstored {
		return err
	}
	return s.account.sessions.deleteMsg(s.account.requestDeadline(), s.seq)
}

// closeConnsThatLackStreams closes the connections that subscribed before the streams existed, once they do. A broken
// link would otherwise cost them messages for as long as they stay connected.
func (a *account) closeConnsThatLackStreams() {
	a.mu.Lock()
	conns := slices.Collect(maps.Values(a.conns))
	a.mu.Unlock()
	conns = slices.DeleteFunc(conns, func(c *Conn) bool { return !c.lacksStreams.Load() })
	isInDoubt := len(conns) > 0 || a.messages.isRefused.Load()
	if !isInDoubt || a.messages.ensureExists() != nil {
		return
	}
	for _, c := range conns {
		c.fail(errStreamsAppeared)
	}
}
