// Package jetstream stores and serves messages: streams, consumers and the $JS.API that manages
// them. Key-value and object stores are client conventions on top of it. It is a part of the server,
// and its names may change: programs embed package server.
//
// The Engine is one server's JetStream. It serves the API and decides which server responds to a request.
// Each account with JetStream enabled has an account value, which creates, updates and deletes its
// streams. Each stream runs on its own goroutine; see package stream.
//
// # Files
//
//	engine, options, reload        the Engine: start, stop and configuration
//	account, tier                  an account's streams, usage and limits
//	request, overload, advisory    the way of an API request: queue, endpoint, response, audit
//	api_*, purge, reads, sourcing  the API's handlers, direct gets, and consumers of mirrors and sources
//	restore_limits                 the limits that apply to a restore
//	directory, recover, import     streams on disk, and opening them
//	offline, halted                streams that cannot be opened, or have panicked
//	report, busiest                /varz, /jsz and /healthz
//	reserve*, space                full disks
//	maintenance, garbage           periodic work, and releasing memory after a burst
//	standby*                       which server serves streams if several are not clustered
//	cluster*                       the clustered half: assignments, replicas, and which server responds
//
// Only the cluster files use the clusterEngine. The others test Engine.clustered, and call methods that
// the cluster files declare.
//
// # Lock order
//
// account.change, then account.mu; Engine.mu, then account.mu, then a store's own. A stream's goroutine
// takes neither Engine.mu nor account.mu while their holder waits for it: calls into a stream are made
// without those two.
package jetstream
