// Package system implements the server's part of the system account: it publishes events about connections and about
// the server itself, and serves the requests that tools send to $SYS.REQ.
//
// A [System] has one goroutine, which does all the publishing; other goroutines queue work for that goroutine. Events
// without subscribers are not encoded.
package system
