package protocol

// CloseReason is why a connection was closed. Its text is shown in the list of closed
// connections of the monitoring endpoint. [client.md 14, P-29]
type CloseReason uint8

// The close reasons, in the order in which client.md 14 lists them.
const (
	// UnknownState is the zero value: no reason has been recorded.
	UnknownState CloseReason = iota
	// ClientClosed means that the peer ended the connection (EOF).
	ClientClosed
	// AuthenticationTimeout means that no CONNECT arrived within the authentication timeout.
	AuthenticationTimeout
	// AuthenticationFailure means that the credentials were refused.
	AuthenticationFailure
	// TLSHandshakeFailure means that the TLS handshake failed or took too long.
	TLSHandshakeFailure
	// SlowConsumerPendingBytes means that more than max_pending bytes were queued.
	SlowConsumerPendingBytes
	// SlowConsumerWriteDeadline means that a write was blocked longer than write_deadline.
	SlowConsumerWriteDeadline
	// WriteError means that writing to the socket failed.
	WriteError
	// ReadError means that reading from the socket failed with an error other than EOF.
	ReadError
	// ParseError means that a client sent -ERR. Despite the name, malformed input is recorded as ProtocolViolation.
	ParseError
	// StaleConnection means that the peer stopped responding to PINGs.
	StaleConnection
	// ProtocolViolation means that the peer sent input that is not valid on this kind of connection.
	ProtocolViolation
	// BadClientProtocolVersion means that CONNECT named an unknown protocol level.
	BadClientProtocolVersion
	// WrongPort means that the peer connected to a port for a different kind of connection.
	WrongPort
	// MaxAccountConnectionsExceeded means that the account has reached its connection limit.
	MaxAccountConnectionsExceeded
	// MaxConnectionsExceeded means that the server has reached its connection limit.
	MaxConnectionsExceeded
	// MaxPayloadExceeded means that a control line announced a message larger than max_payload.
	MaxPayloadExceeded
	// MaxControlLineExceeded means that a control line was longer than max_control_line allows.
	MaxControlLineExceeded
	// MaxSubscriptionsExceeded means that the subscription limit was lowered below the client's number of
	// subscriptions.
	MaxSubscriptionsExceeded
	// DuplicateRoute means that this route exists already.
	DuplicateRoute
	// RouteRemoved means that a configuration reload removed the route.
	RouteRemoved
	// ServerShutdown means that this server is shutting down or is in lame duck mode.
	ServerShutdown
	// AuthenticationExpired means that a JWT has expired.
	AuthenticationExpired
	// WrongGateway means that the peer is not the gateway that was dialed.
	WrongGateway
	// MissingAccount means that the account does not exist on this server.
	MissingAccount
	// CredentialsRevoked means that the user has been revoked.
	CredentialsRevoked
	// InternalClient means that one of the server's own internal clients was closed.
	InternalClient
	// MessageHeaderViolation means that a peer sent headers that it may not send.
	MessageHeaderViolation
	// NoRespondersRequiresHeaders means that CONNECT enabled no_responders but not headers.
	NoRespondersRequiresHeaders
	// ClusterNameConflict means that the two servers disagree about a cluster name.
	ClusterNameConflict
	// DuplicateRemoteLeafnodeConnection means that the same leafnode has connected again.
	DuplicateRemoteLeafnodeConnection
	// DuplicateClientID means that another MQTT client has connected with the same client ID.
	DuplicateClientID
	// DuplicateServerName means that two servers have the same name.
	DuplicateServerName
	// MinimumVersionRequired means that the leafnode is older than min_version.
	MinimumVersionRequired
	// ClusterNamesIdentical means that a hub and its leafnode have the same cluster name.
	ClusterNamesIdentical
	// Kicked means that an administrator had the server close the connection.
	Kicked
	// ProxyNotTrusted means that the connection came through a proxy that is not trusted.
	ProxyNotTrusted
	// ProxyRequired means that the user may only connect through a proxy.
	ProxyRequired
	// JetStreamFailure means that the message or session of an MQTT client could not be stored.
	JetStreamFailure
)

var reasonTexts = [...]string{
	UnknownState:                      "Unknown State",
	ClientClosed:                      "Client Closed",
	AuthenticationTimeout:             "Authentication Timeout",
	AuthenticationFailure:             "Authentication Failure",
	TLSHandshakeFailure:               "TLS Handshake Failure",
	SlowConsumerPendingBytes:          "Slow Consumer (Pending Bytes)",
	SlowConsumerWriteDeadline:         "Slow Consumer (Write Deadline)",
	WriteError:                        "Write Error",
	ReadError:                         "Read Error",
	ParseError:                        "Parse Error",
	StaleConnection:                   "Stale Connection",
	ProtocolViolation:                 "Protocol Violation",
	BadClientProtocolVersion:          "Bad Client Protocol Version",
	WrongPort:                         "Incorrect Port",
	MaxAccountConnectionsExceeded:     "Maximum Account Connections Exceeded",
	MaxConnectionsExceeded:            "Maximum Connections Exceeded",
	MaxPayloadExceeded:                "Maximum Message Payload Exceeded",
	MaxControlLineExceeded:            "Maximum Control Line Exceeded",
	MaxSubscriptionsExceeded:          "Maximum Subscriptions Exceeded",
	DuplicateRoute:                    "Duplicate Route",
	RouteRemoved:                      "Route Removed",
	ServerShutdown:                    "Server Shutdown",
	AuthenticationExpired:             "Authentication Expired",
	WrongGateway:                      "Wrong Gateway",
	MissingAccount:                    "Missing Account",
	CredentialsRevoked:                "Credentials Revoked",
	InternalClient:                    "Internal Client",
	MessageHeaderViolation:            "Message Header Violation",
	NoRespondersRequiresHeaders:       "No Responders Requires Headers",
	ClusterNameConflict:               "Cluster Name Conflict",
	DuplicateRemoteLeafnodeConnection: "Duplicate Remote LeafNode Connection",
	DuplicateClientID:                 "Duplicate Client ID",
	DuplicateServerName:               "Duplicate Server Name",
	MinimumVersionRequired:            "Minimum Version Required",
	ClusterNamesIdentical:             "Cluster Names Identical",
	Kicked:                            "Kicked",
	ProxyNotTrusted:                   "Proxy Not Trusted",
	ProxyRequired:                     "Proxy Required",
	JetStreamFailure:                  "JetStream Failure",
}

// String returns the reason's text, byte for byte as in client.md 14.
func (r CloseReason) String() string {
	if int(r) < len(reasonTexts) {
		return reasonTexts[r]
	}
	return reasonTexts[UnknownState]
}
