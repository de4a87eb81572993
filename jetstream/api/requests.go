package api

import "slices"

// Imported lists the API subjects that accounts import from the system account. Pulls and direct
// gets are served in the account itself, so that clients get "no responders" when the stream or
// consumer does not exist.
var Imported = []string{
	"$JS.API.INFO", "$JS.API.STREAM.>", "$JS.API.CONSUMER.CREATE.>", "$JS.API.CONSUMER.DURABLE.>", "$JS.API.CONSUMER.NAMES.>",
	"$JS.API.CONSUMER.LIST.>", "$JS.API.CONSUMER.INFO.>", "$JS.API.CONSUMER.DELETE.>", "$JS.API.CONSUMER.PAUSE.>",
	"$JS.API.CONSUMER.UNPIN.>", "$JS.API.CONSUMER.RESET.>", "$JS.API.CONSUMER.LEADER.>",
}

// IsRepeatable reports whether two servers may both execute a request without harm, although it is not a
// plain info or list request. typ is the middle part of its response type.
func IsRepeatable(typ string) bool {
	return slices.Contains([]string{"stream_msg_get", "stream_create", "consumer_create"}, typ)
}

// ChangesSubjects reports whether a request of that type changes which subjects are served.
func ChangesSubjects(typ string) bool {
	return slices.Contains([]string{"stream_create", "stream_update", "stream_delete", "stream_restore", "consumer_create", "consumer_delete"}, typ)
}
