// Package failover carries the publishes, pull requests, acknowledgements and direct gets of a server's clients and
// leafnodes across the loss of a stream's leader. It runs on the server where a message enters the cluster, and does
// two things:
//
//   - It holds a message that finds no subscription of its stream, until the stream has a leader again (hold.go).
//   - It tracks the requests that have left over a link, until their responses pass (request.go).
//
// It also remembers the latest acknowledgements that have no response (acks.go).
//
// A check (check.go) decides what becomes of these messages. It asks the stream's leader to confirm that it has handled
// everything received so far. A request without a response by then is lost. It is repeated if that is safe, and
// otherwise gets an error. API requests are left to package proxy.
//
// Each account has one table with one lock. No message is published while that lock is held, because the table sees
// them all.
package failover
