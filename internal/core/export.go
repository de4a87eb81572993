package core

import "time"

// ResponseType is the way in which a service answers a request: with one response, or with several.
type ResponseType uint8

// The response types. With ResponseStream and ResponseChunked, an empty message ends the series of responses.
const (
	ResponseSingle ResponseType = iota
	ResponseStream
	ResponseChunked
)

// String returns the type's name as monitoring shows it.
func (t ResponseType) String() string {
	switch t {
	case ResponseStream:
		return "Streamed"
	case ResponseChunked:
		return "Chunked"
	}
	return "Singleton"
}

// Export is a stream or service that an account allows other accounts to import. It is immutable.
type Export struct {
	Subject          string
	IsService        bool     // true for a service export, false for a stream export
	ApprovedAccounts []string // the only accounts that may import it; nil allows all
	Response         ResponseType
	// ResponseThreshold is the time within which a response is expected; 0 means two minutes.
	ResponseThreshold time.Duration
	// AllowTrace lets a trace continue into this service. [T-44]
	AllowTrace bool
	// Latency configures latency tracking; nil disables it.
	Latency *LatencyConfig
}

// defaultResponseThreshold is how long the server waits for a service's response if the export sets no threshold.
//
const defaultResponseThreshold = 2 * time.Minute

// responseThreshold returns how long the server waits for the service's response before it forgets the request's reply
// subject.
func (e *Export) responseThreshold() time.Duration {
	if e.ResponseThreshold > 0 {
		return e.ResponseThreshold
	}
	return defaultResponseThreshold
}

// SetExports replaces the account's exports.
func (a *Account) SetExports(list []*Export) { a.exports.Store(&list) }

// Exports returns the account's exports.
func (a *Account) Exports() []*Export {
	if l := a.exports.Load(); l != nil {
		return *l
	}
	return nil
}
