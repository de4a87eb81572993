package layout

// This file lists the formats of a store, each with the commit that has introduced it. Every version of midge opens
// all earlier formats.
//
//  1. a1282a5: the first format.
//  2. 9055a02: a directory's name may differ from its stream's, which is read from the configuration. A deleted stream
//     is marked with deleted.meta instead of being renamed.
//  3. cef504c: in a cluster, the directory cluster holds the meta group and the journal, and a replica's configuration
//     names its Raft group. Streams with one replica are stored as before.
//  4. 19222fc: the meta group has a record for each server, and cluster/places.meta has the placement data of those
//     that are offline.
//  5. 2eda95a: after a crash, the redo log may hold the latest messages of streams with one replica, and the journal
//     may hold short-lived consumers that have no file yet. After a clean shutdown, the store is as in format 4.
//  6. 35d4231: consumers that are created together share a file, consumers/shared.N.meta.
//  7. e74da47: all state besides the streams is in jetstream/midge.state; see move.go. Since 8a44539, timestamps may
//     decrease. A checkpoint records where they do, and the last delivery of each consumer with pending messages.
//     Earlier versions report such a checkpoint as damaged, and rebuild it from the log.
//  8. fc2780f7f: with a key, the configurations of streams and consumers are encrypted, which the server does when it
//     opens a stream. Earlier versions report such a stream as offline. Without a key, the store is as in format 7.
//  9. fc2780f7f: in a cluster, each memory stream has a directory with memory.meta, and no messages there or in the
//     journal. The server reads those of an earlier format into memory, and removes them from the disk. Earlier
//     versions find the stream empty.
//  10. 234ac68d9: a consumer's state has its marks; see store.Marks. A leader adds them when it opens the consumer,
//     from the saved outcomes, but in a cluster only once all servers are upgraded. Earlier versions report such a
//     state as damaged. The files of message IDs have the trace IDs too.
//
// Two changes are no new formats. Earlier versions ignore the files msgs/dedupe-N.meta, and read the message IDs from
// the messages. They do not look for a standalone server's state in $G either: if one has run again, that state ends up
// in replaced-N.
//
// A stream that uses the redo log has the file msgs/fffffffffffffffe.seg until the server stops cleanly. It holds no
// messages, and keeps versions that would ignore the log from opening the stream.
