package replica

import (
	"maps"
	"time"
)

// When a message is erased, its content is still in the log entry that stored it. Each server removes it from there in
// three steps. It saves its replica to disk early, compacts the log past the erasure's entry, and has the journal
// rewrite its files. [J-14]

const (
	// eraseCheckInterval is how often the replicas are checked for erased messages to remove from the journal.
	eraseCheckInterval = time.Second
	// erasePause is the delay after a check that found erasures and saved replicas. It lets the next check handle
	// many erasures at once.
	erasePause = 3 * time.Second
)

// pendingErasures tracks messages that were erased from their streams, but whose content may still be in the journal.
type pendingErasures struct {
	pending   map[*Replica]uint64 // the log index of each replica's pending erasure
	nextCheck time.Time           // when to check for erasures next
}

// eraseFromJournalIfDue calls eraseFromJournal if the next check for erasures is due. The caller must hold r.saveMu.
func (r *Registry) eraseFromJournalIfDue() {
	e := &r.erasures
	if time.Now().Before(e.nextCheck) {
		return
	}
	e.nextCheck = time.Now().Add(eraseCheckInterval - saveCheckInterval/2)
	if r.eraseFromJournal() {
		e.nextCheck = time.Now().Add(erasePause)
	}
}

// eraseFromJournalNow tries to remove erased messages from the journal, without waiting for the next periodic check.
func (r *Registry) eraseFromJournalNow() {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	r.eraseFromJournal()
}

// eraseFromJournal tries to remove each replica's erased messages from the journal, and reports whether any replica had
// such messages. For each replica it finishes the pending erasure before it starts a later one. If it always switched
// to the latest erasure, it might never finish one, because a busy stream's newest entries cannot be compacted yet.
func (r *Registry) eraseFromJournal() (found bool) {
	e := &r.erasures
	maps.DeleteFunc(e.pending, func(rep *Replica, _ uint64) bool { return r.FindByStream(rep.Stream) != rep })
	for _, rep := range r.All() {
		index := e.pending[rep]
		if index == 0 {
			index = rep.Stream.PopLastErasureLogIndex()
		}
		if index == 0 {
			continue
		}
		found = true
		if rep.scheduleJournalErasure(index) {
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

// scheduleJournalErasure saves the replica and schedules the entries up to index for removal from the journal. It
// returns false if that is not possible yet, for example because this replica is the leader and a reachable follower
// still needs the entries.
func (rep *Replica) scheduleJournalErasure(index uint64) (done bool) {
	if err := rep.saveIfChanged(); err != nil {
		rep.Stream.Env.Log.Debugf("JetStream: save stream %s: %v", rep.Stream.Name, err)
		return false
	}
	// This call runs after the log compaction that saveIfChanged has queued.
	_ = rep.opt.Groups.Call(func() { done = rep.group != nil && rep.group.ScheduleErasure(index) })
	return done
}
