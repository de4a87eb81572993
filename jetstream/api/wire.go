package api

// HeaderVersion is the first line of a header block, without a status.
const HeaderVersion = "NATS/1.0"

// Subjects of the API, of flow control, and headers of requests.
const (
	Prefix       = "$JS.API."
	PullPrefix   = "CONSUMER.MSG.NEXT." // after Prefix
	DirectPrefix = "DIRECT.GET."        // after Prefix
	FlowPrefix   = "$JS.FC."

	RequestInfoHeader   = "Nats-Request-Info"
	RequiredLevelHeader = "Nats-Required-Api-Level"
)

// StreamIdentityHeader identifies the origin stream in the requests of a mirror or source and in the
// responses, since another stream may have been created under the same name.
const StreamIdentityHeader = "Nats-Stream-Identity"

// LeadershipChange is the status that tells a waiting pull to ask again. [JC-52]
const LeadershipChange = "409 Leadership Change"
