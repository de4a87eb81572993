package replica

import (
	"maps"
	"time"
)

// The entry that stored a message is still in the group's log when the message is erased. So each server saves
// its replica early, compacts the log past the erasure, and has the journal rewrite its files. [J-14]

const (
	// eraseCheckInterval is how often the replicas are checked for erasures.
	eraseCheckInterval = time.Second
	// erasePause follows a round that has saved replicas, so that many erasures share the next one.
	erasePause = 3 * time.Second
)

// erasures tracks the erasures whose messages may still be in the journal.
type erasures struct {
	pending map[*Replica]uint64 // the index of the entry that erases
	next    time.Time           // of the next round
}

// expungeIfDue runs a round when it is time. r.saving is held.
func (r *Registry) expungeIfDue() {
	e := &r.erasures
	if time.Now().Before(e.next) {
		return
	}
	if e.next = time.Now().Add(eraseCheckInterval - saveCheckInterval/2); r.expunge() {
		e.next = time.Now().Add(erasePause)
	}
}

// expungeNow runs a round at once.
func (r *Registry) expungeNow() {
	r.saving.Lock()
	defer r.saving.Unlock()
	r.expunge()
}

// expunge runs one round, and reports whether there were erasures. A later erasure waits until the pending one
// is done: on a busy stream the newest entries can never be compacted.
func (r *Registry) expunge() (found bool) {
	e := &r.erasures
	maps.DeleteFunc(e.pending, func(rep *Replica, _ uint64) bool { return r.OfStream(rep.Stream) != rep })
	for _, rep := range r.All() {
		index := e.pending[rep]
		if index == 0 {
			index = rep.Stream.TakeErasure()
		}
		if index == 0 {
			continue
		}
		found = true
		if rep.expunge(index) {
			delete(e.pending, rep)
			continue
		}
		if e.pending == nil {
			e.pending = make(map[*Replica]uint64)
		}
		e.pending[rep] = index
	}
	return found
}

// expunge schedules the removal of the entries up to an index from the journal, and reports whether it could.
// A leader keeps them while a reachable follower lacks them.
func (rep *Replica) expunge(index uint64) (done bool) {
	if err := rep.saveChanges(); err != nil {
		rep.Stream.Env.Log.Debugf("JetStream: save stream %s: %v", rep.Stream.Name, err)
		return false
	}
	_ = rep.opt.Groups.Call(func() { done = rep.group != nil && rep.group.Expunge(index) }) // after the compaction, which is queued
	return done
}
