package core

// This file applies a reload or a new account JWT while messages flow. [C-18]
//
// A message passes several rules one after the other: mappings, the sender's permissions, imports, and the receiver's
// permissions. If it met some before a change and some after it, it could arrive where neither state lets it go. A lock
// around the rules would cost every message, so a change has an order instead:
//
//  1. The imports that go away are retired. They still carry what the new imports will carry, and nothing else.
//  2. The read loops of an account whose mappings or permissions change are paused between two batches.
//  3. Mappings and permissions are replaced.
//  4. The new imports take the places of the retired ones, in one step for each subscription.
//  5. The read loops resume.
//
// Imports, mappings and permissions that stay the same take no part in it.

import (
	"errors"
	"reflect"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// AccountChange is the state that a change gives an account.
type AccountChange struct {
	Account        *Account
	Mappings       *subject.Mappings
	StreamImports  []*StreamImport
	ServiceImports []*ServiceImport
}

// GrantChange gives an open connection a new grant, unless it has logged in again since it had Old.
type GrantChange struct {
	Conn     *Conn
	Old, New *Grant
}

// Apply changes the connection's grant.
func (g GrantChange) Apply() {
	if g.New != g.Old && g.Conn.Grant() == g.Old {
		g.Conn.Peer().Regrant(g.New)
	}
}

// maxChangeWait limits how long a change waits for read loops in all. One may be blocked for long, as by an auth
// callout, and the others must not be paused for that.
const maxChangeWait = time.Second

// change is the state of one call of ApplyChange.
type change struct {
	broker   *Broker
	timeLeft time.Duration
	ended    chan struct{} // closed when the paused read loops may resume
	paused   []*Account
	// endedPulls lists the pull requests that their senders have no right to any more.
	endedPulls []endedPull
}

// ApplyChange gives the accounts their new states in one step. In the middle of that step it calls recheck, which may
// be nil. recheck applies whatever else restricts connections, closes those that may not stay, and returns the grants
// of the others. It must not wait for a client.
func (b *Broker) ApplyChange(accounts []AccountChange, recheck func() []GrantChange) (err error) {
	ch := &change{broker: b, timeLeft: maxChangeWait, ended: make(chan struct{})}
	defer ch.end()
	ch.retireImports(accounts)
	var remapped []AccountChange
	for _, a := range accounts {
		if !reflect.DeepEqual(a.Mappings, a.Account.Mappings()) {
			ch.pause(a.Account)
			remapped = append(remapped, a)
		}
	}
	if recheck != nil {
		ch.regrant(recheck())
	}
	for _, a := range remapped {
		a.Account.SetMappings(a.Mappings)
	}
	for _, a := range accounts {
		a.Account.SetStreamImports(a.StreamImports)
		err = errors.Join(err, a.Account.SetServiceImports(a.ServiceImports))
	}
	return err
}

// retireImports retires the imports that the accounts lose, and ends the open requests that depend on them.
func (ch *change) retireImports(accounts []AccountChange) {
	exporters := make(map[*Account]bool)
	for _, a := range accounts {
		retire(a.Account.StreamImports(), a.StreamImports)
		for _, im := range retire(a.Account.ServiceImports(), a.ServiceImports).retired {
			exporters[im.From] = true
		}
	}
	for exporter := range exporters {
		if t := exporter.responses.Load(); t != nil {
			ch.endedPulls = append(ch.endedPulls, t.removeUnauthorized()...)
		}
	}
}

// regrant gives the connections their new grants. It pauses all before it changes any, so that no message has the old
// permissions of its sender and the new ones of its receiver.
func (ch *change) regrant(grants []GrantChange) {
	for _, g := range grants {
		if g.New.Permissions != g.Old.Permissions {
			ch.pause(g.Old.Account)
		}
	}
	for _, g := range grants {
		g.Apply()
		if g.New.Permissions != g.Old.Permissions {
			ch.endedPulls = append(ch.endedPulls, g.Conn.listDeniedPulls()...)
		}
	}
}

// pause keeps the account's connections from beginning a batch, and waits for the batches that they have begun.
func (ch *change) pause(a *Account) {
	if a.changeEnded.Swap(&ch.ended) == &ch.ended {
		return
	}
	ch.paused = append(ch.paused, a)
	for _, c := range a.Conns() {
		if c.batchEnded.Load() != &unawaitedBatch {
			continue
		}
		ended := make(chan struct{})
		if c.batchEnded.CompareAndSwap(&unawaitedBatch, &ended) {
			ch.wait(ended)
		}
	}
}

func (ch *change) wait(done <-chan struct{}) { ch.timeLeft -= waitUntilClosed(done, ch.timeLeft) }

// end takes the ended pulls back from their consumers, and lets the paused read loops resume.
func (ch *change) end() {
	ch.broker.endPulls(ch.endedPulls, ch.timeLeft)
	for _, a := range ch.paused {
		a.changeEnded.CompareAndSwap(&ch.ended, nil)
	}
	close(ch.ended)
}

// unawaitedBatch is the target of Conn.batchEnded during a batch that no change waits for.
var unawaitedBatch chan struct{}

// beginBatch is called by the read loop before it handles input. It waits while a change has paused the account.
func (c *Conn) beginBatch() {
	for {
		// The mark comes first, so that a change either sees it or is seen.
		c.batchEnded.Store(&unawaitedBatch)
		acc := c.Account()
		if acc == nil {
			return
		}
		ended := acc.changeEnded.Load()
		if ended == nil {
			return
		}
		c.finishBatch()
		<-*ended
	}
}

// finishBatch ends what beginBatch has begun, and reports whether a batch was under way.
func (c *Conn) finishBatch() bool {
	ended := c.batchEnded.Swap(nil)
	if ended != nil && ended != &unawaitedBatch {
		close(*ended)
	}
	return ended != nil
}
