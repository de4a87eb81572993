package api

// Imported lists the API subjects that accounts import from the system account. Pull requests and direct gets are not
// in the list, because they are served in the account itself. That way, clients get "no responders" if the stream or
// consumer does not exist.
var Imported = []string{
	"$JS.API.INFO", "$JS.API.STREAM.>", "$JS.API.CONSUMER.CREATE.>", "$JS.API.CONSUMER.DURABLE.>", "$JS.API.CONSUMER.NAMES.>",
	"$JS.API.CONSUMER.LIST.>", "$JS.API.CONSUMER.INFO.>", "$JS.API.CONSUMER.DELETE.>", "$JS.API.CONSUMER.PAUSE.>",
	"$JS.API.CONSUMER.UNPIN.>", "$JS.API.CONSUMER.RESET.>", "$JS.API.CONSUMER.LEADER.>", "$JS.API.CONSUMER.PEER.>",
	"$JS.API.CONSUMER.FAILED.>", "$JS.API.CONSUMER.RETRY.>",
}
