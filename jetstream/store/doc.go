// Package store defines how the stream engine stores messages: the interfaces, the values and the expiry
// logic that both implementations share. The implementations are store/file (segments on a disk of package
// vfs) and store/memory; store/storetest is the test suite of both.
//
// # Staging and committing
//
// A stream has one writer, the stream goroutine. Append, Remove, Purge, Skip and the methods of a Consumer
// change the state at once, so each call sees the effect of the previous one, and add the change to the
// staged batch. Commit makes that batch durable, all of it or nothing, at the stream's sync level: with
// SyncAlways one write and one sync, however much was staged. That is group commit without a thread: what
// arrives while Commit waits for the disk goes into the next batch. Only after Commit has returned nil may
// anything in the batch be acknowledged. [J-60] [J-61] Because messages and the state of consumers share
// one batch, an acknowledgement and the removal it causes in a work queue are one atomic step. [J-72]
//
// Readers on other goroutines may see a batch a moment before it is durable,
// but never half of an Append: each call is applied under the store's lock.
//
// # Failure
//
// ErrFull means that the system has run out of disk space or file descriptors: refuse the publish and try
// again later. From Commit it means that everything since the last Commit was undone; from other calls,
// that nothing has changed that the next Commit would keep. [J-70] After any other failed Commit the stream
// is read only (ErrFailed), since the state on disk is unknown: close it and open it again, which verifies
// it.
//
// # Damage
//
// Every record is verified whenever it is read. One that does not verify is lost:
// reading it gives ErrLost, never ErrNotFound and never another message;
// it is counted in State.Lost, its sequence is not used again, and the damaged
// bytes stay where they are. [J-64] [J-66] [J-67]
//
// # Ownership
//
// A Record's slices are borrowed by Append only for the call; those that Load fills alias the Record's own
// buffer and are overwritten by the next Load into the same Record. A Filter belongs to one goroutine and
// one stream.
package store
