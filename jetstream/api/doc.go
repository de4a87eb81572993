// Package api is the JetStream API as data: configurations, requests, responses and errors in their JSON
// forms, and the rules that hold for configurations. It does not depend on a server: what a rule needs to
// know of one is in StreamEnv and ConsumerEnv.
package api

// Level is the API level that this server speaks. [jetstream-api.md 5.5]
const Level = 5

// Version is the server version that assets are stamped with.
const Version = "2.15.3"

const typePrefix = "io.nats.jetstream.api.v1."

// TypeOf returns the type field of a response, given its middle part, such as "stream_create".
func TypeOf(middle string) string { return typePrefix + middle + "_response" }
