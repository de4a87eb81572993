package api

import "github.com/midge-nats/midge/internal/pubsub/pullmsg"

// HeaderVersion begins every header block. It is the whole first line if the message has no status.
const HeaderVersion = "NATS/1.0"

// The subject prefixes of the API and of flow control, and the names of request headers.
const (
	Prefix       = "$JS.API."
	PullPrefix   = pullmsg.Operation // subjects of pull requests, after "$JS.API."
	DirectPrefix = "DIRECT.GET."     // subjects of direct gets, after "$JS.API."
	FlowPrefix   = "$JS.FC."

	RequestInfoHeader   = "Nats-Request-Info"
	RequiredLevelHeader = "Nats-Required-Api-Level"
)

// StreamIdentityHeader is the header that identifies the origin stream in the requests of a mirror or source, and in
// the responses to them. The stream's name is not enough, because the stream may have been deleted and recreated
// under the same name.
const StreamIdentityHeader = "Nats-Stream-Identity"

// SoleReaderHeader is set in the requests of a mirror or source if its stream reads the same subjects of the origin
// through no other. Another consumer for that stream and those subjects is then left from a nats-server.
const SoleReaderHeader = "Midge-Sole-Reader"

// LeadershipChange is the status that is sent to a waiting pull request when the leader changes, so that the client
// sends the request again. [JC-52]
const LeadershipChange = pullmsg.LostStatus

// ConsumerDeleted is the status that ends a waiting pull request when its consumer is deleted.
const ConsumerDeleted = "409 Consumer Deleted"
