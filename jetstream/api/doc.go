// Package api defines the data types of the JetStream API: configurations, requests, responses and errors in their
// JSON forms, and the validation rules for configurations. It does not depend on a running server: the server
// settings that validation needs are passed in StreamEnv and ConsumerEnv.
package api

// Level is the JetStream API level that this server supports. [jetstream-api.md 5.5]
const Level = 5

// Version is the server version that is reported in the metadata of streams and consumers.
const Version = "2.15.4"

const typePrefix = "io.nats.jetstream.api.v1."

// TypeOf returns the full value of a response's type field, given the part that varies, such as "stream_create".
func TypeOf(middle string) string { return typePrefix + middle + "_response" }
