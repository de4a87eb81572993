// Package journal keeps many logs in one place on disk, so that all writers share one sync. A
// server whose hundred busy streams each sync their own file does thirteen times as many syncs, at
// a third of the throughput.
//
// A Journal is a file store (jetstream/store/file) and an index of its contents. Each record of the
// store holds one write to one log, and its subject is the name of the log. So the store handles
// damage, encryption, full disks and power loss, and the journal's only format is that of its
// records (record.go).
//
// # A log
//
// A Log has entries with consecutive indexes, each with a term and a kind that the journal does not
// interpret. Appending at an index replaces everything from there on. A log also has a state: some
// bytes that its owner sets, of which the latest version counts. Compact drops entries at the front,
// whose effect is kept elsewhere. The newest entries are in memory; older ones are read from disk
// on demand.
//
// # Writing
//
// A Journal belongs to one goroutine and starts none. What is appended can be read at once, and is
// durable once the batch from Take is written:
//
//	b := j.Take()      // all that was appended since the last one, of all logs
//	err := b.Write()   // one write and one sync; may run on another goroutine
//	j.Finish(b)        // back on the first one, if err is nil
//
// A batch is written whole or not at all. One is written at a time, and what is appended meanwhile waits for
// the next: that is group commit without a timer.
//
// If Options allow it, AppendUnsynced leaves the sync to a later batch. A power loss may then drop
// the last entries of any log, and an owner that has confirmed them must allow for that.
//
// Compacted entries stay in the store's files until most of a file is unused. Log.Expunge, Log.Reset and
// Journal.Remove schedule their removal from the files (sweep.go).
//
// # What was lost
//
// The end of a journal may be torn, because it was never confirmed. Any other damage is ErrDamaged:
// for a member that votes, a log that has silently lost confirmed entries is worse than no log.
// Quarantine then renames its directory, so that a new journal can be created.
package journal
