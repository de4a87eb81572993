// Package meta is the state machine of the meta group: which streams exist, and which servers their replicas are
// assigned to. All JetStream servers replicate it, as a group of jetstream/internal/raft.
//
// The state is itself stored like a stream. Each assigned stream has one subject, and the last message on that
// subject is its current record. The state therefore needs no file format, snapshot or catch-up mechanism of its own.
//
//	subject  ORDERS.SHOP            the stream ORDERS in the account SHOP
//	payload  a Record as JSON
//
// A deleted stream leaves a tombstone with its ID, so that a server that was offline removes exactly the stream with
// that ID. A stream for which the meta group has no record at all is never removed.
//
// The same store also contains a Membership for each server name.
package meta
