package conf

import "errors"

// AccountResolver is where a program that embeds a server keeps the tokens of its
// operators' accounts, by their public keys. Load returns an error for one that is
// unknown.
type AccountResolver interface {
	Load(key string) (token string, err error)
	Store(key, token string) error
}

// RunningAccount changes an account of a running server.
type RunningAccount interface {
	// EnableJetStream enables JetStream for the account, without limits if they are nil.
	EnableJetStream(limits *JetStreamLimits) error
	// Share adds an export or an import, whichever is not nil.
	Share(e *Export, im *Import) error
}

// Bind connects the account with a running server, to which its methods then apply.
func (a *Account) Bind(r RunningAccount) { a.running = r }

// defaultTier is the name of limits for streams with any number of replicas.
const defaultTier = ""

var errNotRunning = errors.New("the account belongs to no running server: get it from one with LookupAccount")

// EnableJetStream enables JetStream for an account that was returned by a running server's
// LookupAccount. limits are by tier, "" for all streams; nil means unlimited. The channel is
// not used.
func (a *Account) EnableJetStream(limits map[string]JetStreamLimits, _ chan<- func()) error {
	if a.running == nil {
		return errNotRunning
	}
	if l, ok := limits[defaultTier]; ok {
		return a.running.EnableJetStream(&l)
	}
	if len(limits) > 0 {
		return errors.New("limits by the number of replicas come with the claims of operators only")
	}
	return a.running.EnableJetStream(nil)
}
