// Package journal stores many logs in one place on disk, so that all writers share one sync. If each of a hundred busy
// streams synced its own file, a server would do thirteen times as many syncs, at a third of the throughput.
//
// A Journal is a file store (jetstream/store/file) together with an in-memory index of its contents. Each record of the
// store contains one write to one log, and the record's subject is the name of the log. So the store handles damage,
// encryption, full disks and power loss, and the journal only has to define the format of its records (record.go).
//
// # A log
//
// A Log has entries with consecutive indexes, each with a term and a kind that the journal does not interpret.
// Appending at an index replaces all entries from that index on. A log also has a state: opaque bytes that its owner
// sets, of which only the latest version matters. Compact drops the oldest entries, once the owner has saved their
// effect elsewhere. The newest entries are kept in memory; older ones are read from disk on demand.
//
// The entries of a volatile log are never written, and only a state survives a restart (volatile.go).
//
// # Writing
//
// A Journal must be used from one goroutine, and starts no goroutine itself. Appended entries can be read
// immediately, and are durable once the batch from TakeBatch is written:
//
//	b := j.TakeBatch() // everything appended to any log since the last batch
//	err := b.Write()   // one write and one sync; may run on another goroutine
//	j.FinishBatch(b)   // back on the journal's goroutine, if err is nil
//
// A batch is written whole or not at all, except that one of many megabytes is written in parts, in order. Only one
// batch is written at a time, and entries that are appended meanwhile go into the next batch. This gives group commit
// without a timer.
//
// If Options allow it, AppendUnsynced leaves the sync to a later batch, or to Sync. A power loss may then drop the last
// entries of any log, and an owner that has acknowledged those entries must allow for that.
//
// Compacted entries stay in the store's files until most of a file is unused. Log.ScheduleErasure, Log.Reset and
// Journal.Remove schedule their removal from the files (sweep.go).
//
// # Damage
//
// A torn write at the end of a journal is tolerated, because it was never acknowledged. Any other damage causes
// ErrDamaged: a member that votes with a log that has silently lost acknowledged entries is more dangerous than a
// member with no log. Quarantine then renames the journal's directory, so that a new journal can be created.
//
// # Rejected optimizations
//
// Direct I/O gains nothing measurable. Syncing on the goroutine that reads from a route is 4% faster, but a slow disk
// would then stall all traffic on that route.
package journal
