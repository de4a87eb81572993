package mqtt

// This file applies the permissions of a leafnode connection to the stored copies of messages, if the streams are
// behind that connection. A subject that may not cross it is served as in an account without JetStream.

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// errCopyDenied is the result of a write that the permissions keep on this server. isNoJetStream is true for it.
var errCopyDenied = &apiError{Code: codeNotEnabled, Description: "the leafnode connection to the streams denies the subject"}

// storedCopyAccess reports whether this server may store copies of the messages on subj, and whether it may read them.
func (a *account) storedCopyAccess(subj []byte) (mayWrite, mayRead bool) {
	domain := a.streamDomain.Load()
	if domain == nil || !a.server.settings.Load().IsSpoke {
		return true, true
	}
	return a.core.StoredCopyAccess(*domain, subj)
}

// mayReadCopy reports whether a stored message on subj may be sent to this server's clients.
func (a *account) mayReadCopy(subj []byte) bool {
	_, mayRead := a.storedCopyAccess(subj)
	return mayRead
}

// getsStoredCopy reports whether m has a stored copy that can reach this server.
func (c *Conn) getsStoredCopy(p *core.Publisher, to *core.Subscription, m *core.Msg) bool {
	if !hasStoredCopy(p, to, m) {
		return false
	}
	mayWrite, mayRead := c.account.storedCopyAccess(m.Subject)
	return mayRead && (mayWrite || m.From.IsSpoke())
}

// admitCopy reports whether this server may send a write with the given subject to the streams, and logs a warning
// if not.
func (a *account) admitCopy(streamSubject []byte) bool {
	if !a.server.settings.Load().IsSpoke {
		return true
	}
	subj, _ := reserved.Carried(streamSubject)
	if subj == nil {
		return true
	}
	mayWrite, _ := a.storedCopyAccess(subj)
	if !mayWrite {
		a.warnf("a message is delivered but not stored: %v", errCopyDenied)
	}
	return mayWrite
}
