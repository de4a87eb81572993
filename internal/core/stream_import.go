package core

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// StreamImport lets the users of one account subscribe to messages of another. It is immutable until it
// is retired.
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

	retirement[*StreamImport]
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

// SetStreamImports replaces the account's stream imports. It touches only the shadows of those that differ.
func (a *Account) SetStreamImports(list []*StreamImport) {
	d := retire(a.StreamImports(), list)
	a.streamImports.Store(newStreamImportTable(d.next))
	if d.isEmpty() {
		return
	}
	a.updateWatches()
	for _, c := range a.Conns() {
		c.updateShadows(d.added)
	}
	a.handlersMu.Lock()
	defer a.handlersMu.Unlock()
	for s := range a.importingHandlers {
		s.updateShadows(d.added)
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
	s.addShadows()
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
	s.removeShadows()
}

// deliverToHandler is the MsgHandler of a shadow subscription. It passes the imported message, with its local subject,
// to the handler of the original subscription. The message's trace continues only if the import allows tracing. [T-49]
func (im *StreamImport) deliverToHandler(p *Publisher, shadow *Subscription, m *Msg) (delivered bool) {
	if m.crossedAccount || im.refuses(m.Subject) {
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
	if t := a.streamImports.Load(); t != nil {
		return t.list
	}
	return nil
}

// maxScannedImports is the number of stream imports up to which testing each is as fast as an index.
const maxScannedImports = 16

// streamImportTable has the stream imports of an account. It is immutable.
type streamImportTable struct {
	list    []*StreamImport
	byLocal map[string][]int // the positions in list of the imports with each local subject; nil for a short list
	index   *subject.Index   // of the local subjects, each of which is its own owner
}

func newStreamImportTable(list []*StreamImport) *streamImportTable {
	t := &streamImportTable{list: list}
	if len(list) <= maxScannedImports {
		return t
	}
	t.byLocal = make(map[string][]int, len(list))
	for i, im := range list {
		t.byLocal[im.Local] = append(t.byLocal[im.Local], i)
	}
	t.index = subject.NewIndex(func(yield func(string, []string) bool) {
		for local := range t.byLocal {
			if !yield(local, []string{local}) {
				return
			}
		}
	})
	return t
}

// listCandidates returns at least the imports that overlap a subscription's subject, in their order. t may be nil.
func (t *streamImportTable) listCandidates(subj string) (list []*StreamImport) {
	if t == nil {
		return nil
	}
	if t.index == nil {
		return t.list
	}
	var positions []int
	for local := range t.index.Overlapping(subj) {
		positions = append(positions, t.byLocal[local]...)
	}
	slices.Sort(positions)
	for _, i := range positions {
		list = append(list, t.list[i])
	}
	return list
}
