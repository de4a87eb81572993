// Package jetstream stores and serves messages: streams, consumers and the $JS.API that manages them. Key-value and
// object stores are client conventions on top of it. The package is a part of the server, and its API may change.
// Programs that embed midge should use package server instead.
//
// The Engine is one server's JetStream. It serves the API and decides which server responds to a request. Each
// account with JetStream enabled is represented by a value of type account, which enforces the account's limits.
// Its streams belong to a catalog (package catalog). Each stream runs on its own goroutine; see package stream.
//
// # Files
//
//	engine, options, capacity      the Engine: start, stop, configuration and reloads
//	account, tier                  an account's streams, usage and limits
//	endpoints                      the table of the API's subjects and their handlers
//	request*, overload, advisory   the path of an API request: queue, execution, response, audit
//	unserved                       the errors for requests that no endpoint serves
//	api_*, purge, reads, sourcing  the API's handlers, direct gets, and consumers of mirrors and sources
//	asker, permit                  who asks for an explanation or a search, and what it may see
//	removal_requester              who has purged or deleted messages
//	restore_limits                 the limits that apply to a restore
//	catalog                        the connection to package catalog, which alone opens and closes streams
//	state, redo                    the state directory, and the replay of the redo log after a crash
//	import                         importing the streams of a nats-server
//	report*, busiest               /varz, /jsz and /healthz
//	status, timers                 what embedding programs and test clusters ask about streams
//	reserve*, space, memory_limit  full disks, and too little memory
//	maintenance, garbage           periodic work, and releasing memory after a burst
//	standby*                       when a server leaves the streams to another
//	cluster*                       clustering: assignments, replicas, and which server responds
//
// The clusterEngine holds what only a clustered server has. Engine.cluster is nil on a standalone server.
//
// # Lock order
//
// docs/design/architecture.md has the order of all locks. Neither Engine.mu nor account.mu may be held during a call
// into a stream, because the stream's goroutine may need those locks, and the call would deadlock.
package jetstream
