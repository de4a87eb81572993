package protocol

// Error is a protocol error: what to send to the peer and whether to close the connection. The errors with a fixed text
// are package variables, so returning one allocates nothing and callers may compare by identity. [client.md 13, P-30]
type Error struct {
	// Text is sent as -ERR '<Text>'. If it is empty, nothing is sent.
	Text string
	// Close is set if the connection is closed after the text is sent.
	Close bool
	// Reason is recorded when the connection closes.
	Reason CloseReason
}

// Error returns the text that is sent to the peer, or the close reason if the error has no text.
func (e *Error) Error() string {
	if e.Text != "" {
		return e.Text
	}
	return e.Reason.String()
}

// The errors that the parser returns.
var (
	// ErrUnknownOp is returned for any byte that cannot continue a valid operation, and for a payload that is not
	// followed by CRLF.
	ErrUnknownOp = &Error{Text: "Unknown Protocol Operation", Close: true, Reason: ProtocolViolation}
	// ErrMaxControlLine is returned as soon as a control line exceeds the limit, even if the line is not complete
	// yet. [P-2]
	ErrMaxControlLine = &Error{Text: "maximum control line exceeded", Close: true, Reason: MaxControlLineExceeded}
	// ErrMaxPayload is returned as soon as the control line announces a size above the limit, without waiting for the
	// payload. [P-9]
	ErrMaxPayload = &Error{Text: "Maximum Payload Violation", Close: true, Reason: MaxPayloadExceeded}
	// ErrBadArguments is returned for a wrong number of arguments, an invalid number or an invalid CONNECT. The
	// connection is closed without sending -ERR. [P-8]
	ErrBadArguments = &Error{Close: true, Reason: ProtocolViolation}
	// ErrHeadersNotNegotiated is returned for HPUB from a client that has not enabled headers. The connection is
	// closed without sending -ERR. [client.md 4.2]
	ErrHeadersNotNegotiated = &Error{Close: true, Reason: ProtocolViolation}
	// ErrClientError is returned when a client sends -ERR. The connection is closed without a response.
	ErrClientError = &Error{Close: true, Reason: ParseError}
)

// Errors of CONNECT, authentication and limits.
var (
	// ErrAuthorization is the error for every failed authentication. It never reveals the cause to the peer.
	// [client.md 10]
	ErrAuthorization = &Error{Text: "Authorization Violation", Close: true, Reason: AuthenticationFailure}
	// ErrAuthTimeout means that no CONNECT arrived within the authentication timeout. [P-21]
	ErrAuthTimeout = &Error{Text: "Authentication Timeout", Close: true, Reason: AuthenticationTimeout}
	// ErrUserExpired ends a connection whose user JWT has expired.
	ErrUserExpired = &Error{Text: "User Authentication Expired", Close: true, Reason: AuthenticationExpired}
	// ErrAccountExpired ends a connection whose account JWT has expired.
	ErrAccountExpired = &Error{Text: "Account Authentication Expired", Close: true, Reason: AuthenticationExpired}
	// ErrRevoked ends a connection whose user has been revoked.
	ErrRevoked = &Error{Text: "User Authentication Revoked", Close: true, Reason: CredentialsRevoked}
	// ErrInvalidProtocol is the error for a CONNECT whose protocol level is neither 0 nor 1. [P-7]
	ErrInvalidProtocol = &Error{Text: "invalid client protocol", Close: true, Reason: BadClientProtocolVersion}
	// ErrNoRespondersHeaders is the error for a CONNECT that enables no_responders but not headers. [P-7]
	ErrNoRespondersHeaders = &Error{Text: "no responders requires headers support", Close: true, Reason: NoRespondersRequiresHeaders}
	// ErrMaxConnections is sent right after INFO when the server has reached its connection limit. [client.md 11]
	ErrMaxConnections = &Error{Text: "maximum connections exceeded", Close: true, Reason: MaxConnectionsExceeded}
	// ErrMaxAccountConnections is sent after CONNECT when the client's account has reached its connection limit.
	// [client.md 11]
	ErrMaxAccountConnections = &Error{Text: "maximum account active connections exceeded", Close: true, Reason: MaxAccountConnectionsExceeded}
	// ErrThrottled refuses a connection that exceeds the rate limit for TLS handshakes. [client.md 11]
	ErrThrottled = &Error{Text: "Connection throttling is active. Please try again later.", Close: true, Reason: MaxConnectionsExceeded}
	// ErrStale ends a connection that has too many outstanding PINGs. [P-23]
	ErrStale = &Error{Text: "Stale Connection", Close: true, Reason: StaleConnection}
	// ErrWrongPortRoute is the error for a client on the route port.
	ErrWrongPortRoute = &Error{Text: "attempted to connect to route port", Close: true, Reason: WrongPort}
	// ErrWrongPortGateway is the error for a peer on the gateway port that is not a gateway.
	ErrWrongPortGateway = &Error{Text: "attempted to connect to gateway port", Close: true, Reason: WrongPort}
	// ErrWrongPortLeaf is the error for a client on the leafnode port.
	ErrWrongPortLeaf = &Error{Text: "attempted to connect to leaf node port", Close: true, Reason: WrongPort}
	// ErrMaxSubscriptionsClose closes a client that has more subscriptions than a newly lowered limit allows.
	ErrMaxSubscriptionsClose = &Error{Text: "maximum subscriptions exceeded", Close: true, Reason: MaxSubscriptionsExceeded}
)

// Errors after which the connection stays open.
var (
	// ErrInvalidPublishSubject reports a publish to an invalid subject. It is only a warning: the message is still
	// processed. [P-10]
	ErrInvalidPublishSubject = &Error{Text: "Invalid Publish Subject"}
	// ErrInvalidSubject refuses a subscription whose subject is invalid. [P-13]
	ErrInvalidSubject = &Error{Text: "Invalid Subject"}
	// ErrMaxSubscriptions refuses a new subscription that would exceed the limit. If a client exceeds the limit
	// because the limit was lowered, ErrMaxSubscriptionsClose is used instead.
	ErrMaxSubscriptions = &Error{Text: "maximum subscriptions exceeded"}
)

// PublishViolation returns the error for a publish to a subject that is not permitted. The connection stays open.
func PublishViolation[S ~string | ~[]byte](subject S) *Error {
	return &Error{Text: `Permissions Violation for Publish to "` + string(subject) + `"`}
}

// ReplyViolation returns the error for a publish with a reserved reply subject. The connection stays open. [P-20]
func ReplyViolation[S ~string | ~[]byte](reply S) *Error {
	return &Error{Text: `Permissions Violation for Publish with Reply of "` + string(reply) + `"`}
}

// SubscribeViolation returns the error for a subscription that is not permitted. The parameter queue is empty for a
// plain subscription. The connection stays open.
func SubscribeViolation[S ~string | ~[]byte](subject, queue S) *Error {
	return &Error{Text: subscriptionText(string(subject), string(queue))}
}

// SubscriptionRemoved returns the error for an existing subscription that was removed because the permissions
// changed. The connection stays open.
func SubscriptionRemoved[S ~string | ~[]byte](subject, queue, sid S) *Error {
	return &Error{Text: subscriptionText(string(subject), string(queue)) + ` (sid "` + string(sid) + `")`}
}

// TooManyTokens returns the error for a subscription whose subject has more than max_sub_tokens tokens. The
// connection stays open.
func TooManyTokens[S ~string | ~[]byte](subject S) *Error {
	return &Error{Text: subscriptionText(string(subject), "") + ", too many tokens"}
}

func subscriptionText(subject, queue string) string {
	text := `Permissions Violation for Subscription to "` + subject + `"`
	if queue != "" {
		text += ` using queue "` + queue + `"`
	}
	return text
}
