// Package system is a server's side of the system account: events about
// connections and the server itself, and the services under $SYS.REQ for tools.
//
// A [System] has one goroutine, which owns its publisher; all others queue work
// for it. Events without subscribers are not encoded.
package system
