package api

// HeaderVersion is the first line of a header block, without a status.
const HeaderVersion = "NATS/1.0"

// Subjects of the API, of flow control, and headers of requests.
const (
	Prefix       = "$JS.API."
	PullPrefix   = "CONSUMER.MSG.NEXT." // behind Prefix
	DirectPrefix = "DIRECT.GET."        // behind Prefix
	FlowPrefix   = "$JS.FC."

	RequestInfoHeader   = "Nats-Request-Info"
	RequiredLevelHeader = "Nats-Required-Api-Level"
)

// StreamIdentityHeader names the stream that a copy reads from, in its requests and in
// the answers: another one may have been made under the same name since.
const StreamIdentityHeader = "Nats-Stream-Identity"

// LeadershipChange is the status that tells a waiting pull to ask again. [JC-52]
const LeadershipChange = "409 Leadership Change"
