package core

// This file keeps the shadows of subscriptions: the copies that stream imports add to the exporting accounts.
//
// The shadows of a subscription are guarded by its connection's mu or, if it has a handler, by its account's
// handlersMu. The callers hold that lock, and no other lock of an account.

import "slices"

// updateShadows gives s a shadow for each of the imports that overlaps it, and removes the shadows of retired imports.
func (s *Subscription) updateShadows(imports []*StreamImport) {
	var kept, added, removed []*Subscription
	for _, im := range imports {
		isOfImport := func(shadow *Subscription) bool { return shadow.viaImport == im }
		if remote, ok := im.RemoteSubject(s.subject); ok && !slices.ContainsFunc(s.listShadows(), isOfImport) {
			added = append(added, s.newShadow(im, remote))
		}
	}
	for _, shadow := range s.listShadows() {
		if shadow.viaImport.isRetired() {
			removed = append(removed, shadow)
		} else {
			kept = append(kept, shadow)
		}
	}
	if len(added)+len(removed) == 0 {
		return
	}
	s.shadows = new(append(kept, added...))
	var exporters []*Account
	for _, shadow := range slices.Concat(added, removed) {
		if !slices.Contains(exporters, shadow.acc) {
			exporters = append(exporters, shadow.acc)
			shadow.acc.replaceSubscriptions(removed, added)
		}
	}
}

// newShadow returns the shadow of s for the import im, in which s has the subject remote.
func (s *Subscription) newShadow(im *StreamImport, remote string) *Subscription {
	shadow := newSubscription(im.From, s.conn, []byte(remote), []byte(s.queue), []byte(s.sid), s.created)
	shadow.original, shadow.viaImport = s, im
	if c := s.conn; c != nil {
		shadow.isWithdrawn = c.isWithdrawn
		shadow.needsDeliveryCheck.Store(c.needsDeliveryCheck(s, c.grant.Load().Permissions))
	} else {
		shadow.handler = im.deliverToHandler
	}
	return shadow
}

// addShadows gives a new subscription its shadows.
func (s *Subscription) addShadows() {
	s.updateShadows(s.acc.streamImports.Load().listCandidates(s.subject))
}

// removeShadows removes the shadows of a subscription that ends.
func (s *Subscription) removeShadows() {
	for _, shadow := range s.listShadows() {
		shadow.closed.Store(true)
		shadow.acc.removeSubscription(shadow)
	}
	s.shadows = nil
}

// updateShadows calls Subscription.updateShadows for each subscription of the connection. One that is closing gets no
// new shadows: its subscriptions may have been removed already, and nobody would remove those.
func (c *Conn) updateShadows(added []*StreamImport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeReason.Load() != 0 {
		return
	}
	for _, s := range c.subs {
		s.updateShadows(added)
	}
}
