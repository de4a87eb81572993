package api

import "slices"

// Imported lists the API subjects that accounts import from the system account. Pull requests and direct gets are not
// in the list, because they are served in the account itself. That way, clients get "no responders" if the stream or
// consumer does not exist.
var Imported = []string{
	"$JS.API.INFO", "$JS.API.STREAM.>", "$JS.API.CONSUMER.CREATE.>", "$JS.API.CONSUMER.DURABLE.>", "$JS.API.CONSUMER.NAMES.>",
	"$JS.API.CONSUMER.LIST.>", "$JS.API.CONSUMER.INFO.>", "$JS.API.CONSUMER.DELETE.>", "$JS.API.CONSUMER.PAUSE.>",
	"$JS.API.CONSUMER.UNPIN.>", "$JS.API.CONSUMER.RESET.>", "$JS.API.CONSUMER.LEADER.>", "$JS.API.CONSUMER.PEER.>",
}

// IsRepeatable reports whether it is safe for two servers to execute the same request of the given type, such as
// "stream_create". It does not cover info and list requests, and returns false for them. They are always safe to
// repeat, so callers must check for them separately.
func IsRepeatable(typ string) bool {
	return slices.Contains([]string{"stream_msg_get", "stream_create", "consumer_create"}, typ)
}

// ChangesSubjects reports whether a request of the given type can change the set of subjects that JetStream
// subscribes to.
func ChangesSubjects(typ string) bool {
	return slices.Contains([]string{"stream_create", "stream_update", "stream_delete", "stream_restore", "consumer_create", "consumer_delete"}, typ)
}
