// Package rpc carries requests and other messages between JetStream servers, in the system account. It also keeps
// each client's API requests in order (Queue).
//
//	$SYS._STREAMS.ALL               each server's announcement, sent every second
//	$SYS._STREAMS.USE               each server's report of the accounts' storage usage
//	$SYS._STREAMS.<server>.GROUPS   messages of the Raft groups (jetstream/internal/cluster)
//	$SYS._STREAMS.<server>.CALL     a request from another server
//	$SYS._STREAMS.<server>.ANSWER   the response to a request
//	$SYS._STREAMS.<server>.ATTEMPT  an API request from its proxy (jetstream/internal/proxy)
//	$SYS._STREAMS.<server>.RESULT   the executor's reply to an attempt
//
// <server> is a hash of the receiving server's name. Package core hides these subjects from clients and leafnodes.
// [P-32]
package rpc
