package core

import (
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// StreamImport lets the users of one account subscribe to messages of another. It is immutable.
//
// An import costs nothing until somebody subscribes. Then a copy of the subscription, called a shadow, is added to
// the exporting account, where publishers match it like any other subscription.
type StreamImport struct {
	From       *Account // the exporting account
	Subject    string   // the subject in the exporting account
	Local      string   // the subject in the importing account
	AllowTrace bool     // tracing may continue in the importing account [T-49]

	toLocal  *subject.Transform // translates Subject to Local; nil if they are the same
	toRemote *subject.Transform // the inverse of toLocal
}

// NewStreamImport returns an import of the messages that exporter exports on subj. In the importing account the
// messages appear on localSubj, or on subj if localSubj is empty.
func NewStreamImport(exporter *Account, subj, localSubj string, allowTrace bool) (*StreamImport, error) {
	im := &StreamImport{From: exporter, Subject: subj, Local: subj, AllowTrace: allowTrace}
	if localSubj == "" || localSubj == subj {
		return im, nil
	}
	t, err := subject.NewImportTransform(subj, localSubj)
	if err != nil {
		return nil, fmt.Errorf("failed to create mapping transform for stream import subject from %q to %q: %w", subj, localSubj, err)
	}
	back, err := t.Inverse()
	if err != nil {
		return nil, fmt.Errorf("failed to create mapping transform for stream import subject from %q to %q: %w", subj, localSubj, err)
	}
	im.toLocal = t
	im.toRemote = back
	im.Local = back.Source()
	return im, nil
}

// RemoteSubject translates the subject of a subscription in the importing account to the corresponding subject in the
// exporting account. It returns false if the subscription does not overlap the import.
func (im *StreamImport) RemoteSubject(local string) (string, bool) {
	common, ok := subject.Intersect(local, im.Local)
	if !ok || im.toRemote == nil {
		return common, ok
	}
	return im.toRemote.Apply(common)
}

// SetStreamImports replaces the account's stream imports, and updates the existing subscriptions to match.
func (a *Account) SetStreamImports(list []*StreamImport) {
	a.streamImports.Store(&list)
	a.updateWatches()
	for _, c := range a.Conns() {
		c.rebuildShadowSubs()
	}
	a.handlersMu.Lock()
	defer a.handlersMu.Unlock()
	for s := range a.importingHandlers {
		s.removeShadowSubs()
		a.addHandlerShadowSubs(s)
	}
}

// AddHandlerWithImports is like AddHandler, but the handler also receives matching messages from the account's stream
// imports.
func (a *Account) AddHandlerWithImports(subject, queue string, h MsgHandler, opts ...HandlerOption) (*Subscription, error) {
	s, err := a.AddHandler(subject, queue, h, opts...)
	if err != nil {
		return nil, err
	}
	a.handlersMu.Lock()
	defer a.handlersMu.Unlock()
	if a.importingHandlers == nil {
		a.importingHandlers = make(map[*Subscription]string)
	}
	a.importingHandlers[s] = ""
	a.addHandlerShadowSubs(s)
	return s, nil
}

// AddStreamHandler is like AddHandlerWithImports, for the subscription through which the named stream receives
// messages. The handler also gets trace-only messages.
func (a *Account) AddStreamHandler(stream, subject string, h MsgHandler) (*Subscription, error) {
	s, err := a.AddHandlerWithImports(subject, "", h, StreamHandlerOptions(stream, subject)...)
	if err != nil {
		return nil, err
	}
	a.handlersMu.Lock()
	defer a.handlersMu.Unlock()
	a.importingHandlers[s] = stream
	return s, nil
}

// StreamHandlerOptions returns the options of a handler that receives the messages on subject for the named stream.
func StreamHandlerOptions(stream, subject string) []HandlerOption {
	if owner := reserved.Lookup([]byte(subject), false).Stream; owner != "" && owner == stream {
		return []HandlerOption{WithTraceOnly}
	}
	return []HandlerOption{WithTraceOnly, withUsersAsReceivers}
}

// Stream returns the account and name of the stream that receives messages through s. The name is "" unless s comes
// from AddStreamHandler, directly or through a stream import.
func (s *Subscription) Stream() (acc *Account, name string) {
	if s.original != nil {
		s = s.original
	}
	s.acc.handlersMu.Lock()
	defer s.acc.handlersMu.Unlock()
	return s.acc, s.acc.importingHandlers[s]
}

// removeHandlerShadowSubs removes the copies (shadows) of the internal subscription s from the exporting accounts.
func (a *Account) removeHandlerShadowSubs(s *Subscription) {
	a.handlersMu.Lock()
	defer a.handlersMu.Unlock()
	delete(a.importingHandlers, s)
	s.removeShadowSubs()
}

// addHandlerShadowSubs adds a copy (a shadow) of the internal subscription s to the exporting account of each stream
// import whose subject overlaps that of s.
func (a *Account) addHandlerShadowSubs(s *Subscription) {
	for _, im := range a.StreamImports() {
		remote, ok := im.RemoteSubject(s.subject)
		if !ok {
			continue
		}
		shadow := newSubscription(im.From, nil, []byte(remote), []byte(s.queue), nil, s.created)
		shadow.original, shadow.viaImport = s, im
		shadow.handler = im.deliverToHandler
		if err := im.From.insertSubscription(shadow); err != nil {
			a.broker.log.Errorf("Account %q: import of %q: %v", a.name, remote, err)
			continue
		}
		s.shadows = new(append(s.listShadows(), shadow))
	}
}

// deliverToHandler is the MsgHandler of a shadow subscription. It passes the imported message, with its local subject,
// to the handler of the original subscription. The message's trace continues only if the import allows tracing. [T-49]
func (im *StreamImport) deliverToHandler(p *Publisher, shadow *Subscription, m *Msg) (delivered bool) {
	if m.crossedAccount {
		return false
	}
	n := p.PushFrameCopy(m)
	if n == nil {
		return false
	}
	s := shadow.original
	if im.toLocal != nil {
		n.subject = im.toLocal.Append(n.subject[:0], m.Subject)
		n.Subject = n.subject
	}
	delivered = true
	if r := m.Trace; r != nil {
		r.StreamExport(s.acc.name, string(n.Subject))
		if !m.mayTraceInto(s.acc, im.AllowTrace) {
			n.Trace = r.Watch()
		}
	}
	if n.Trace == m.Trace || !m.Trace.Only() {
		delivered = s.handler(p, s, n)
	}
	p.PopFrame()
	return delivered
}

// StreamImports returns the account's stream imports.
func (a *Account) StreamImports() []*StreamImport {
	if l := a.streamImports.Load(); l != nil {
		return *l
	}
	return nil
}

// addShadowSubsLocked adds a copy (a shadow) of the subscription s to the exporting account of each stream import whose
// subject overlaps that of s. The caller must hold c.mu, and must not hold any account's lock.
func (c *Conn) addShadowSubsLocked(s *Subscription) {
	for _, im := range s.acc.StreamImports() {
		remote, ok := im.RemoteSubject(s.subject)
		if !ok {
			continue
		}
		shadow := newSubscription(im.From, c, []byte(remote), []byte(s.queue), []byte(s.sid), s.created)
		shadow.original = s
		shadow.viaImport = im
		shadow.isWithdrawn = c.isWithdrawn
		shadow.needsDeliveryCheck.Store(c.needsDeliveryCheck(s, c.grant.Load().Permissions))
		if err := im.From.insertSubscription(shadow); err != nil {
			c.broker.log.Errorf("%s - Import of %q: %v", c, remote, err)
			continue
		}
		s.shadows = new(append(s.listShadows(), shadow))
	}
}

// removeShadowSubs removes the copies of s (its shadows) that stream imports have added to the exporting accounts.
func (s *Subscription) removeShadowSubs() {
	for _, shadow := range s.listShadows() {
		shadow.closed.Store(true)
		shadow.acc.removeSubscription(shadow)
	}
	s.shadows = nil
}

// rebuildShadowSubs recreates the copies (shadows) of the connection's subscriptions in the exporting accounts, after
// the stream imports of the connection's account have changed.
func (c *Conn) rebuildShadowSubs() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.subs {
		s.removeShadowSubs()
		c.addShadowSubsLocked(s)
	}
}
