package protocol

// The beginnings of subjects that servers use among each other. Clients may not
// publish to the replies of other clusters and to replicated groups, nor name any
// of these as a reply. [P-20]
const (
	GatewayReplyPrefix    = "_GR_."    // replies of other clusters [gateway.md 8.2]
	OldGatewayReplyPrefix = "$GR."     // the same of servers up to 2.15.0
	ServiceReplyPrefix    = "_R_."     // replies that imports of services make up
	StreamPrefix          = "$JS."     // of streams: their API, acknowledgements and flow control
	AckPrefix             = "$JS.ACK." // where messages of streams are acknowledged
	GroupPrefix           = "$NRG."    // replicated groups
)

// LoopPrefix begins the subjects by which leafnodes find loops. [L-8]
const LoopPrefix = "$LDS."

// ForGateways reports whether a subject belongs to the replies of other clusters, in
// either form.
func ForGateways[S ~string | ~[]byte](subj S) bool {
	return goesOn(subj, GatewayReplyPrefix) || goesOn(subj, OldGatewayReplyPrefix)
}

// goesOn reports whether s starts with prefix and has more behind it.
func goesOn[S ~string | ~[]byte](s S, prefix string) bool {
	return len(s) > len(prefix) && string(s[:len(prefix)]) == prefix
}
