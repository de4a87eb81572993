// Package meta holds the list of all streams of a system: which streams exist, where their copies
// are, and where they should be. All servers with streams replicate it, as a group of
// jetstream/internal/raft.
//
// The list is stored like a stream, with one subject for each stream, whose last message counts. So
// it needs no format, snapshot or catching up of its own.
//
//	subject  ORDERS.SHOP            the stream, and its account
//	payload  a Stream as JSON
//
// A deleted stream leaves a message with its id: a server that was away removes the stream with
// that id and no other. A stream that the list does not know at all is not removed anywhere.
//
// The same store has a Membership for each server name.
package meta
