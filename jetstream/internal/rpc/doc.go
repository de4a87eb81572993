// Package rpc carries requests and other messages between JetStream servers, in the system account. It
// also keeps each client's API requests in order (Queue), repeats unanswered ones (Repeater), and drops
// the duplicates (Dedupe).
//
//	$SYS._STREAMS.ALL               each server's announcement, each second
//	$SYS._STREAMS.USE               what accounts have stored on it
//	$SYS._STREAMS.<server>.GROUPS   messages of their Raft groups (jetstream/internal/cluster)
//	$SYS._STREAMS.<server>.CALL     a request from another server, or a forwarded API request
//	$SYS._STREAMS.<server>.ANSWER   the response to a request
//
// <server> is a hash of the server's name. Package core keeps these subjects from clients and
// leafnodes. [P-32]
package rpc
