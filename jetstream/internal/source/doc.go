// Package origin copies the messages of other streams into one, as its mirror or as its sources.
// [jetstream-api.md 9]
//
// An Origin reads the other stream through a consumer, using the API like any client, so that
// stream may be in another account or domain. call.go creates the consumer and notices when it is
// gone; copy.go stores its messages, in order and once. An Origin lives on the goroutine of the
// stream that copies.
package source
