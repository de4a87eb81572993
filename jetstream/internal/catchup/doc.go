// Package replica brings a copy of a stream up to date when the log of the stream's group
// (jetstream/internal/raft) no longer has the entries that it lacks.
//
// The copy that lacks something asks, and gets one part after the other:
//
//	begin     how far the stream was at the index that the state is of
//	gone      which of the messages that the copy has were removed since
//	messages  those that it does not have
//	end       the consumers; now the copy is as of the index
//
// So messages that the copy already has are not sent again, and are kept if the other server dies
// meanwhile.
//
//	question  phase 1 | from | below | offset                 the last three are uvarints
//	answer    phase 1 | more 1 | a piece of: next | what the store has returned
//
// An answer that is larger than a piece, such as a large message, comes in several pieces.
//
// A copy also asks for single messages, those that are damaged on its disk, and gets the next ones
// with them (message.go). Any other copy may have them, whether it leads or not.
package catchup
