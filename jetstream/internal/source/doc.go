// Package source implements mirrors and sources, by which a stream stores the messages of other
// streams, its origins. [jetstream-api.md 9]
//
// A Source is one mirror or source. It reads its origin through a consumer, using the API like any
// client, so the origin may be in another account or domain. It lives on the goroutine of the stream
// that stores the messages.
//
// request.go creates the consumer and notices when it is gone. receive.go stores its messages, in order
// and once, and wait.go holds those that do not fit yet. purged.go looks for purges that were missed
// during an outage, and readers.go deletes consumers that are no longer needed.
package source
