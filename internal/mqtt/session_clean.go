package mqtt

// This file gives consumers to the subscriptions of a clean session, so that its messages of QoS 1 and 2 outlast a
// broken link or a busy client. From its first such subscription on, the session has a record with an expiry of 0, by
// which any server can remove the consumers.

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
	err := c.createCleanSession()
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

// createCleanSession stores the record of a clean session, unless it has one.
func (c *Conn) createCleanSession() error {
	a := c.account
	switch {
	case c.session != nil:
		return nil
	case !a.mayHavePersistence(), a.isAPIAbsent():
		return &apiError{Code: codeNotEnabled}
	case a.messages.isRefused.Load() && !a.messages.isReachable():
		return errStreamNotCreated
	case !a.messages.ready.Load():
		if err := a.messages.ensureExists(); err != nil {
			return err
		}
	}
	_, err := c.openSession(true)
	return err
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
