// Package redo lets the file stores of a server share one sync.
//
// A store always writes a batch to its own segment first. While several stores commit at once, it then appends a copy
// of the batch to the redo log and waits for the log's sync, instead of syncing the segment. The log may decline any
// batch, and does so whenever something is wrong; the store then syncs its segment itself.
//
// # Life of the file
//
// The log is one file in the state directory, created when commits begin to overlap. It is retired when it is full,
// idle or old, after an error, and at shutdown: the log declines further batches, has the stores sync their segments,
// and removes the file. The file is read only at startup and after an error in a store. A file that an earlier version
// has left in the store directory itself is replayed there.
//
// # Invariants
//
//   - A record is kept until its segment is synced. A sync that follows a failed one proves nothing, so after a failure
//     the records are written to the segment again. A store does not open before that has succeeded.
//   - A store logs only batches that overwrite synced zeros. A power loss thus leaves each of their bytes either
//     written or zero, and does not affect the file's size or padding. After the replay, only a segment's last batch
//     can be torn.
//   - The replay writes only to a file with the recorded segment's header, and leaves erased messages as they are.
//     Nothing else in a written batch ever changes, so a replay can be interrupted and repeated.
//   - A store has a guard file (format.GuardName) before it logs a batch. Versions that would not find the log refuse
//     such a store.
//   - Before a log that cannot be replayed in full goes away, the directory of each affected store durably shows which
//     sequences to skip. It does not matter when, or after how many more crashes, the store is opened.
//   - Batches are copied as they are in the segment, so those of an encrypted stream stay encrypted.
//
// # Locks
//
// The order is a store's write lock, Log.replayMu, Log.mu. Stores hold their lock while they wait for the log's
// goroutine, so that goroutine calls a store only after it has responded to all accepted batches.
package redo
