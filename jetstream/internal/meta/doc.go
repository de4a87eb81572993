// Package meta is the state machine of the meta group: which streams exist, and which servers their replicas
// are assigned to. All JetStream servers replicate it, as a group of jetstream/internal/raft.
//
// The state is stored like a stream, with one subject for each stream, whose last message counts. So it needs
// no format, snapshot or catch-up of its own.
//
//	subject  ORDERS.SHOP            the stream, and its account
//	payload  a Record as JSON
//
// A deleted stream leaves a tombstone with its ID: a server that was offline removes the stream with that ID
// and no other. A stream that the meta group does not know at all is never removed.
//
// The same store has a Membership for each server name.
package meta
