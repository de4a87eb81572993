// Package natsstore reads the streams that nats-server 2.9 to 2.15 keeps on disk,
// and its backups. It never writes.
//
// A server's store_dir is accessed as an fs.FS, which has no way to write. List finds its streams, OpenStream
// reads a stream's configuration, consumers and index, and Stream.Visit yields its messages in order.
//
// # Live messages
//
// A record in a block does not show whether limits have removed it, nor before 2.10 whether it was deleted:
// only index files do. A stale index, as after a crash, still decides for the records that are not newer than
// itself. A message that no index and no tombstone marks as deleted is live: when uncertain, a message is
// kept.
//
// # Damage
//
// Every record is verified by its checksum. After one that fails, the reader searches for the next valid one.
// Stream.Notes describes what was skipped, as text for an operator.
//
// # Memory
//
// One block is in memory at a time, at most maxBlock bytes, and the deleted sequences as bitmaps. The files
// are treated as untrusted: a size in them never allocates more than the data that is there.
package natsstore
