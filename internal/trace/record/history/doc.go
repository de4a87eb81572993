// Package history takes a server's history of failures (package drops) beyond its memory: to the disk, and to the other
// servers.
//
// Disk keeps the history in a file store, which one goroutine writes. [I-32]
//
// Finder answers a client's $JS.API.DROPS.FIND. The client's server searches its own history and passes the query on
// over its links, as calls (internal/core/link_call.go). Each server that gets it does the same, and responds with what
// it and the servers behind it have found. A server that is reached twice responds only once. Every response is
// filtered by the permissions of the link or client that it goes to, and by the tracing domain that it leaves; package
// disclosure has the rules. [I-3] [I-23]
//
// Finder answers $JS.API.FLOWS.GET in the same way.
//
// The locks of this package are leaves.
package history
