package drops

// Closing is why a client's connection has ended, or was refused. Its values are sent to other servers. [I-10]
type Closing string

// The closings.
const (
	ClosedByClient         Closing = "closed"
	ClosedBroken           Closing = "broken"
	ClosedUserExpired      Closing = "user_expired"
	ClosedAccountExpired   Closing = "account_expired"
	ClosedRevoked          Closing = "revoked"
	ClosedUnauthorized     Closing = "unauthorized"
	ClosedAccountFull      Closing = "max_connections"
	ClosedSlow             Closing = "slow_consumer"
	ClosedStale            Closing = "stale"
	ClosedMaxPayload       Closing = "max_payload"
	ClosedMaxSubscriptions Closing = "max_subscriptions"
	ClosedProtocol         Closing = "protocol"
	ClosedKicked           Closing = "kicked"
	ClosedShutdown         Closing = "shutdown"
	ClosedReplaced         Closing = "replaced"
	Unsubscribed           Closing = "unsubscribed" // only the subscription has ended
	ClosedOther            Closing = "other"
	// CertificateExpired is the end of a TLS handshake. Another process with the same certificate may have made it.
	CertificateExpired Closing = "certificate_expired"
)

var closingTexts = map[Closing]struct{ why, remedy string }{
	ClosedUserExpired:    {"its credentials have expired", "Issue new credentials for its user, and restart the client with them."},
	ClosedAccountExpired: {"the account's JWT has expired", "Renew the account's JWT, and restart the client."},
	ClosedRevoked:        {"its user is revoked", "Issue new credentials, or lift the revocation, and restart the client."},
	ClosedUnauthorized: {
		"the configuration or the account's JWT does not admit its credentials",
		"Restore its user, or give the client credentials that are valid now, and restart it.",
	},
	ClosedAccountFull: {
		"the account is at its limit of connections",
		"Close other connections of the account, or raise its max_connections (conn in its JWT).",
	},
	ClosedSlow: {
		"it was a slow consumer",
		"Make the client read faster or ask for fewer messages at once, or raise max_pending and write_deadline. Check that it connects again.",
	},
	ClosedStale: {
		"it did not answer pings (stale connection)",
		"Check whether the client hangs, and the network between it and the server. Restart the client unless it connects again.",
	},
	ClosedMaxPayload:       {"it published a message larger than max_payload", "Make its messages smaller or raise the limit, and restart the client."},
	ClosedMaxSubscriptions: {"it had more subscriptions than the limit allows", "Raise the limit on subscriptions or use fewer, and restart the client."},
	ClosedProtocol:         {"it violated the protocol", "The server's log says how. Correct the client, and restart it."},
	ClosedReplaced:         {"another connection has taken its client ID", "Give each client an ID of its own, and let it subscribe when it connects."},
	ClosedKicked:           {"an operator kicked it", "Find out why it was kicked, and restart the client."},
	ClosedShutdown:         {"its server shut down", "If the client has not reconnected, let it try all servers without a limit. If it has, restart it."},
	CertificateExpired:     {"", "Renew the certificate, and restart the client with it."},
}

// IsByServer reports whether the server has ended the connection, rather than the client or the network.
func (c Closing) IsByServer() bool { return c != ClosedByClient && c != ClosedBroken }

// Describe returns the predicate of a sentence about the client. when is such as "5s ago".
func (c Closing) Describe(isRefusal bool, when string) string {
	why := closingTexts[c].why
	switch {
	case c == ClosedByClient:
		return "closed its connection " + when
	case c == Unsubscribed:
		return "unsubscribed " + when
	case c == ClosedBroken:
		return "lost its connection " + when
	case c == CertificateExpired:
		return "has used a TLS certificate that has expired; a handshake with that certificate failed " + when
	case why == "":
		why = "/connz?state=closed has the reason"
	}
	if isRefusal {
		return "was refused when it tried to connect " + when + ": " + why
	}
	return "was disconnected by the server " + when + ": " + why
}

// Remedy returns what to do about c, or "" if the client merely needs to be started.
func (c Closing) Remedy() string { return closingTexts[c].remedy }
