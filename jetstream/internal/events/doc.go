// Package events reports what happens to streams, consumers and messages.
//
// Advisories and metrics are published below $JS.EVENT. advisory.go has their types, and publish.go
// sends them. [J-56]
//
// Lifecycle events follow a traced message after a stream has stored it, if the server is configured
// with trace { jetstream: lifecycle }. lifecycle.go sends them to the trace's destination, and
// lifecycle_span.go exports them as spans. feed.go sends the events of the messages that a stream follows in its
// memory.
//
// drops.go maps the errors with which a stream refuses a message to drop reasons.
package events
