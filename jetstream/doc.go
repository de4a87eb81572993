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
//	engine, options, reload        the Engine: start, stop and configuration
//	account, tier                  an account's streams, usage and limits
//	request, overload, advisory    the path of an API request: queue, endpoint, response, audit
//	unserved                       the errors for requests that no endpoint serves
//	api_*, purge, reads, sourcing  the API's handlers, direct gets, and consumers of mirrors and sources
//	restore_limits                 the limits that apply to a restore
//	catalog                        the connection to package catalog, which alone opens and closes streams
//	report, busiest                /varz, /jsz and /healthz
//	reserve*, space                full disks
//	maintenance, garbage           periodic work, and releasing memory after a burst
//	standby*                       which server serves streams if several are not clustered
//	cluster*                       clustering: assignments, replicas, and which server responds
//
// Only the cluster*.go files use the clusterEngine directly. The other files check Engine.clustered, and call methods
// that the cluster*.go files declare.
//
// # Lock order
//
// docs/design/architecture.md has the order of all locks. Neither Engine.mu nor account.mu may be held during a call
// into a stream, because the stream's goroutine may need those locks, and the call would deadlock.
package jetstream
