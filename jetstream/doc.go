// Package jetstream stores and serves messages: streams, consumers and the $JS.API that manages
// them. Key-value and object stores are client conventions on top of it. It is a part of the server,
// and its names may change: programs embed package server.
//
// # Who does what
//
// The Engine is one server's JetStream. It serves the API and decides which server answers a call.
// Each account with JetStream enabled has a tenant, which creates, updates and deletes its streams.
// Each stream runs independently; see package stream.
//
// # Lock order
//
// Engine.mu, then tenant.mu, then a store's own. A stream's goroutine takes none
// of the first two while others wait for it: calls into a stream are made
// without locks held.
package jetstream
