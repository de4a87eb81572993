package core

// A consumer sends to a pull's reply subject for as long as that has interest. The reply subjects of a responseTable
// always have, so a consumer on another server could not tell that the requester behind an import has left. The reply
// subjects of pulls therefore get a subscription of their own, which comes and goes with the requester's. [J-40]
//
// Telling the consumer to end the pull would be simpler. But the requester may return, on this server or another, and
// a consumer on a nats-server would not understand.

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// importedInbox stands in the exporting account for a subject to which a requester has subscribed.
type importedInbox struct {
	// Immutable after construction.
	importer *Account
	subject  string // in the importing account; it may have wildcards
	table    *responseTable
	prefix   []byte // takes the place of table.prefix, and has its length

	numEntries atomic.Int64 // the entries of the table that use the prefix

	mu  sync.Mutex    // guards sub; taken before the exporting account's interestMu
	sub *Subscription // nil while the requester is not subscribed, or awaits no response
}

// importedInboxes are the inboxes to which an account's pulls return through its service imports.
type importedInboxes struct {
	isUsed atomic.Bool // spares most accounts the lock when a subscription changes

	mu        sync.Mutex // guards bySubject; no other lock is taken while it is held
	bySubject map[string][]*importedInbox
}

// isImportedPull reports whether m, which is about to be published in the exporting account, asks a consumer for
// messages. payload is that of the request.
func (m *Msg) isImportedPull(payload []byte) bool {
	if m.Account.IsSystem() { // it gets every request to the JetStream API, but has no consumers
		return false
	}
	if subject.HasPrefix(m.Subject, ackPrefix) {
		return subject.HasPrefix(payload, "+NXT")
	}
	if !m.Account.isPullSubject(m.Subject) {
		return false
	}
	_, isEnd := pullmsg.ParseEndRequest(payload)
	return !isEnd
}

// acquireInbox returns the inbox for an entry that t is about to get, or nil if nobody subscribes to the reply subject
// yet. The caller must release it.
func (im *ServiceImport) acquireInbox(p *Publisher, t *responseTable, reply []byte) *importedInbox {
	var narrowest *Subscription
	for _, sub := range p.Match(im.importer, TrimGatewayPrefix(reply)).Plain {
		if narrowest == nil || subject.IsSubset(sub.subject, narrowest.subject) {
			narrowest = sub
		}
	}
	if narrowest == nil {
		return nil
	}
	in := im.importer.importedInboxes.acquire(im.importer, narrowest.subject, t)
	in.update()
	return in
}

func (all *importedInboxes) acquire(importer *Account, subj string, t *responseTable) *importedInbox {
	all.mu.Lock()
	defer all.mu.Unlock()
	list := all.bySubject[subj]
	i := slices.IndexFunc(list, func(in *importedInbox) bool { return in.table == t })
	if i < 0 {
		prefix := append(token.New(0, 1).Append([]byte(replyPrefix)), '.')
		i = len(list)
		list = append(list, &importedInbox{importer: importer, subject: subj, table: t, prefix: prefix})
		if all.bySubject == nil {
			all.bySubject = make(map[string][]*importedInbox)
		}
		all.bySubject[subj] = list
		all.isUsed.Store(true)
	}
	list[i].numEntries.Add(1)
	return list[i]
}

// release undoes acquireInbox. The table's lock may be held.
func (in *importedInbox) release() {
	all := &in.importer.importedInboxes
	all.mu.Lock()
	defer all.mu.Unlock()
	if in.numEntries.Add(-1) > 0 {
		return
	}
	rest := slices.DeleteFunc(slices.Clone(all.bySubject[in.subject]), func(other *importedInbox) bool { return other == in })
	all.bySubject[in.subject] = rest
	if len(rest) == 0 {
		delete(all.bySubject, in.subject)
	}
	in.importer.broker.Go("imported inbox", in.update)
}

// updateImportedInboxes is called when a subscription to subj has been added or removed.
func (a *Account) updateImportedInboxes(subj string) {
	all := &a.importedInboxes
	if !all.isUsed.Load() {
		return
	}
	all.mu.Lock()
	list := all.bySubject[subj]
	all.mu.Unlock()
	for _, in := range list {
		in.update()
	}
}

// update subscribes or unsubscribes in the exporting account.
func (in *importedInbox) update() {
	in.mu.Lock()
	defer in.mu.Unlock()
	exporter := in.table.account
	isWanted := in.numEntries.Load() > 0 && in.importer.subs.HasSubscription([]byte(in.subject), "")
	switch {
	case isWanted && in.sub == nil:
		in.sub = newSubscription(exporter, nil, append(bytes.Clone(in.prefix), '>'), nil, nil, mono.Now())
		in.sub.handler = withPanicRecovery(in.table.deliver, []HandlerOption{WithTraceOnly})
		in.sub.batchesInterest = true
		_ = exporter.insertSubscription(in.sub) // a generated subject is valid
	case !isWanted && in.sub != nil:
		in.sub.closed.Store(true)
		exporter.removeSubscription(in.sub)
		in.sub = nil
	}
}
