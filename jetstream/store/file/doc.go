// Package file stores a stream on disk.
//
// # Files
//
// Each stream has its own directory:
//
//	0000000000000001.seg   segment: frames of messages, removals, consumer changes; the source of truth
//	0000000000000001.idx   index of a sealed segment: sequence and subject to offset; rebuilt if damaged
//	checkpoint             totals, subjects, consumers as of a position of the log; rebuilt if damaged
//	end.meta               the next sequence, until Close; shows that the log has lost its end
//	lost-*                 damaged segments, kept after a compaction has replaced them
//	LOCK                   prevents a second process from opening the store
//
// Together the segments form one log. Every change to a stream is a frame in that log, and a batch of frames ends
// with a commit frame; recovery applies only whole batches. Data is never overwritten, with two exceptions: an erased
// message is blanked in place, and compaction replaces sealed segments as a whole. All other files can be rebuilt
// from the segments; the checkpoint only saves time. Package format defines the byte layout of the files.
//
// # Recovery
//
// Open reads the checkpoint and then the frames after the checkpoint's position; after a clean shutdown there are
// none. A final batch without a commit frame is a torn tail. It was never acknowledged and is not applied, its bytes
// stay where they are, and the next batch goes into a new segment. Damage can make an acknowledged batch look torn,
// however. Unless the contents of the tail rule that out (see tail.go), recovery skips as many sequences as the tail
// may have contained, so that none is reused. A frame that fails verification anywhere else is damage: the scan resumes
// at the next valid frame, and the sequences that are missing between the neighbouring frames are recorded as lost.
// [J-65] [J-66] [J-67]
//
// With Options.Redo, a batch may be durable in the server's redo log before its segment is synced (redo.go). That log
// is replayed before the store is read, so recovery finds the segments as if each batch had been synced.
//
// # Replication
//
// The leader of a replicated stream ends each batch by calling Changes, which returns the batch's changes without
// writing them. The followers pass those changes to Apply. WriteCommitted writes the batches that Raft has committed,
// and Rollback discards the others (replicate.go). Data that a power loss drops is still in the Raft log, so the
// recovery of a replicated store ends the store's log before the first part that fails verification (cut.go). A replica
// that is too far behind to catch up from the Raft log receives a Snapshot (snapshot.go). Damaged messages are fetched
// from other replicas (repair.go).
//
// # Locks
//
// wmu serializes the stream's writers (the stream goroutine and Maintain) and is held during disk writes. mu guards
// the in-memory state and is held only for work in memory, apart from reads of index pages. The lock order is wmu,
// then mu. Messages are read from disk with neither lock held: a segment's file stays open until its last reader is
// done.
//
// The writer does not wait for the disk work that it does not depend on: syncs of data that is acknowledged already,
// indexes, checkpoints and the removal of files. That work is done in jobs (job.go), which hold neither lock during
// I/O. A reload of the state and Close wait for all jobs first. If the disk stalls at the end of a segment, the writer
// goes on in that segment (roll_postpone.go).
package file
