// Package natsstore reads the stream files and the backups of nats-server 2.9 to 2.15. It never writes.
//
// A server's store_dir is accessed as an fs.FS, which is read-only. List finds the streams in it, OpenStream reads a
// stream's configuration, consumers and index, and Stream.Visit yields the stream's messages in order.
//
// # Live messages
//
// A message is live if it has not been deleted. A record in a message block does not show whether the stream's limits
// have removed the message. Before 2.10 it does not show an explicit deletion either. Only the index files have that
// information. A stale index, such as one left by a crash, is still used for the records that are not newer than the
// index. A message counts as live unless an index or a tombstone marks it as deleted, so a message is kept when in
// doubt.
//
// # Damage
//
// Every record is verified by its checksum. After an invalid record, the reader searches for the next valid one.
// Stream.Notes describes the skipped data in text meant for an operator.
//
// # Memory
//
// The reader keeps in memory one block at a time, of at most maxBlockBytes bytes, and bitmaps of the deleted sequences.
// The files are treated as untrusted: a length field never causes an allocation larger than the data that is actually
// present.
package natsstore
