// Package msgid keeps the message ids of a stream's duplicate window, so that no message is stored twice. A stream
// that removes what is acknowledged keeps the newest ids for longer, so that a search finds a finished job. [J-23]
//
// A Set has them in memory, in the order of their arrival. It keeps their texts and not their hashes, so different ids
// are never duplicates, and a replica of any release can get them in a snapshot. An id takes about 40 bytes, and the
// part of its text that differs from a neighbor's.
//
// Files has them on disk. Each id is appended once, and a file is removed when all its ids have expired. Only an
// erasure rewrites a file. All are rewritten after damage, a new key, a snapshot or a step of the clock.
package msgid
