// Package catchup brings a replica of a stream up to date from a snapshot, when the log of the stream's group
// (jetstream/internal/raft) no longer has the entries that it lacks.
//
// The replica that is behind requests the snapshot part by part, in four phases:
//
//	begin     how far the stream was at the index of the snapshot
//	gone      which of the messages that the replica has were removed since
//	messages  those that it does not have
//	end       the consumers; now the replica is as of the index
//
// So messages that the replica already has are not sent again, and are kept if the other server dies
// meanwhile.
//
//	request   phase 1 | from | below | offset                 the last three are uvarints
//	response  phase 1 | more 1 | a piece of: next | what the store has returned
//
// A response that is larger than a piece, such as a large message, is sent in several pieces.
//
// A replica also requests single messages that are damaged on its disk, and gets the following ones with them
// (message.go). Any other replica may serve them, whether it leads or not.
package catchup
