package conf

import "errors"

// AccountResolver stores account JWTs by the accounts' public keys. A program that embeds a server in operator mode
// can provide one. Load returns an error if the key is unknown.
type AccountResolver interface {
	Load(key string) (token string, err error)
	Store(key, token string) error
}

// RunningAccount applies changes to an account of a running server.
type RunningAccount interface {
	// EnableJetStream enables JetStream for the account. If limits is nil, the account is unlimited.
	EnableJetStream(limits *JetStreamLimits) error
	// Share adds the export e or the import im to the account, whichever is not nil.
	Share(e *Export, im *Import) error
}

// GetName returns the name of the account.
func (a *Account) GetName() string { return a.Name }

// Bind attaches the account to r, its counterpart in a running server. Afterwards, methods such as AddStreamExport and
// EnableJetStream take effect on that server.
func (a *Account) Bind(r RunningAccount) { a.running = r }

// defaultTier is the name of the JetStream limits tier that applies to all streams, regardless of their replica
// count.
const defaultTier = ""

var errNotRunning = errors.New("the account belongs to no running server: get it from one with LookupAccount")

// EnableJetStream enables JetStream for an account that was returned by a running server's LookupAccount. The limits
// argument is keyed by tier, and only the tier "", which covers all streams, is supported. A nil map means unlimited.
// The channel argument is ignored.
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
