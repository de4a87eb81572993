package api

import "slices"

// Imported lists the API subjects that accounts import from the system account. Pull requests and direct gets are not
// in the list, because they are served in the account itself. That way, clients get "no responders" if the stream or
// consumer does not exist.
var Imported = []string{
	"$JS.API.INFO", "$JS.API.STREAM.>", "$JS.API.CONSUMER.CREATE.>", "$JS.API.CONSUMER.DURABLE.>", "$JS.API.CONSUMER.NAMES.>",
	"$JS.API.CONSUMER.LIST.>", "$JS.API.CONSUMER.INFO.>", "$JS.API.CONSUMER.DELETE.>", "$JS.API.CONSUMER.PAUSE.>",
	"$JS.API.CONSUMER.UNPIN.>", "$JS.API.CONSUMER.RESET.>", "$JS.API.CONSUMER.LEADER.>",
}

// IsRepeatable reports whether two servers can safely both execute a request of the given type, such as
// "stream_create". Callers must check separately for info and list requests: those are always safe to repeat, but
// IsRepeatable returns false for them.
func IsRepeatable(typ string) bool {
	return slices.Contains([]string{"stream_msg_get", "stream_create", "consumer_create"}, typ)
}

// ChangesSubjects reports whether a request of the given type can change the set of subjects that JetStream
// subscribes to.
func ChangesSubjects(typ string) bool {
	return slices.Contains([]string{"stream_create", "stream_update", "stream_delete", "stream_restore", "consumer_create", "consumer_delete"}, typ)
}
