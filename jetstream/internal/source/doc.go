// Package source implements mirrors and sources, by which a stream stores the messages of other streams. Such an
// upstream stream is called the origin. [jetstream-api.md 9]
//
// A Source is one mirror or source. It reads its origin through a consumer, using the JetStream API like any client,
// so the origin may be in another account or domain. A Source runs on the goroutine of the local stream, which is the
// stream that stores the messages.
//
// request.go creates the consumer on the origin and detects when it has been lost. receive.go stores the delivered
// messages, in order and once each, and wait.go queues the messages for which there is no space yet. purged.go looks
// for purges that were missed during an outage, stall.go reports an origin that responds but does not deliver, and
// cleaner.go deletes consumers that are no longer needed. key.go tells the sources of a stream apart.
package source
