// Package store defines how the stream engine stores messages: the interfaces, the value types and the shared expiry
// logic. The two implementations are store/file (segment files on a vfs file system) and store/memory; store/storetest
// is the test suite for both.
//
// # Staging and committing
//
// A stream has one writer, the stream goroutine. Append, Remove, Purge, Skip and the methods of a Consumer change the
// in-memory state immediately, so each call sees the result of the previous call, and they add the change to the
// staged batch. Commit makes that batch durable, atomically, at the stream's sync level. With SyncAlways this takes
// one write and one sync, however much was staged. The result is group commit without a separate thread: publishes
// that arrive while Commit waits for the disk go into the next batch. Nothing in the batch may be acknowledged until
// Commit has returned nil. [J-60] [J-61] Because messages and consumer state share one batch, an acknowledgement and
// the removal it causes in a work queue are one atomic step. [J-72]
//
// Readers on other goroutines may see a batch shortly before it is durable, but they never see half of an Append:
// each call is applied under the store's lock.
//
// # Failure
//
// ErrFull means that the system has run out of disk space or file descriptors. The caller should refuse the publish
// and try again later. If Commit returns ErrFull, every change since the last Commit has been undone. If another method
// returns ErrFull, the next Commit stores nothing from that call. [J-70] After a Commit fails with any other error, the
// stream is read-only (ErrFailed), because the state on disk is unknown. The caller must close and reopen the store,
// which verifies its files.
//
// # Damage
//
// Every record is verified whenever it is read. A record that fails verification is considered lost. Reading it
// returns ErrLost, never ErrNotFound and never a different message. It is counted in State.Lost, its sequence is not
// reused, and the damaged bytes stay where they are. [J-64] [J-66] [J-67]
//
// # Ownership
//
// Append does not retain a Record's slices after it returns. The slices that Load fills in alias the Record's own
// buffer and are overwritten by the next Load into the same Record. A Filter must be used by only one goroutine and
// with only one stream.
package store
