// Package catchup brings a replica of a stream up to date from a snapshot, when the log of the stream's Raft group
// (jetstream/internal/raft) no longer has the entries that the replica needs.
//
// The replica that is behind requests the snapshot part by part, in four phases:
//
//	begin     the stream's next sequence at the index of the snapshot
//	removed   which of the replica's messages have since been removed from the stream
//	messages  the messages that the replica does not have yet
//	end       the consumers; after this phase the replica has reached the snapshot's index
//
// This way, messages that the replica already has are not sent again, and the replica keeps them even if the sending
// server dies during the transfer. The wire format follows; a number is a field's size in bytes.
//
//	request   phase 1 | from | below | offset                 the last three are uvarints
//	response  phase 1 | more 1 | a piece of: next sequence | data from the store
//
// The removed and messages phases read the sender's current store, so they also leave out messages that were removed
// after the snapshot's index. In the end phase, the sender therefore reports how far it has applied its log: that index
// plus senderIndexFlag takes the place of the next sequence.
//
// A response that is too large for one piece, for example because of a large message, is sent in several pieces.
//
// Apart from snapshots, a replica can request a single message that is damaged on its disk (message.go). Any other
// replica, leader or follower, may respond, and includes some of the messages that follow the requested one.
package catchup
