package watch

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// A watch is a lease: the client repeats its request every RenewInterval, and a server ends the watch after
// LeaseDuration without a request. A watch must end within ten seconds of its client's death, and LeaseDuration
// allows two of those seconds for a last request that is still in transit. [D-24]
const (
	RenewInterval = time.Second
	LeaseDuration = 8 * time.Second
)

// Size limits of a Request.
const (
	MaxRequestBytes = 32 << 10
	maxTextBytes    = 1024 // each string of a Spec
	maxIDBytes      = 64
)

// ResultPrefix begins the subject in the system account on which a watch's results are published. The watch's id
// follows.
const ResultPrefix = "$SYS.TRACE.WATCH."

// ClientName is the connection name of midge trace watch. A development server recognizes it. [D-27]
const ClientName = "midge trace watch"

// RequestSubject returns the subject on which a server accepts a Request from its own clients.
func RequestSubject(serverID string) string { return "$SYS.REQ.SERVER." + serverID + ".WATCH" }

// Request starts, renews or stops a watch on all servers. A renewal is the same as the first request, so a server that
// has just started needs nothing else to join. Each server responds with a Status.
type Request struct {
	// ID is chosen by the client. It consists of letters, digits, '-' and '_'.
	ID string `json:"id"`
	Spec
	// Stop ends the watch; the Spec is then ignored. A server stops selecting new messages at once, but keeps the watch
	// until its pending results are complete. The client therefore repeats the request until Status.Ended is set.
	Stop bool `json:"stop,omitempty"`
	// Follow asks for the lifecycle events of the watched messages, on the subject of the results. [D-42]
	Follow bool `json:"follow,omitempty"`
	// ListPeers asks the client's own server to fill in Status.Peers.
	ListPeers bool `json:"list_peers,omitempty"`
}

// The reasons for which a watch ends.
const (
	EndStopped  = "stopped"
	EndExpired  = "lease expired"
	EndShutdown = "server shutdown"
)

// Status is the state of a watch on one server.
type Status struct {
	// Started is when the watch started on this server, and so when Stats began to count. It is zero in the response
	// to stopping a watch that was not running.
	Started time.Time `json:"started,omitzero"`
	Stats
	// Ended is the reason why the watch has ended, in which case Stats is final. A server that ends a watch by itself
	// sends this status as a second response to the latest request.
	Ended string `json:"ended,omitempty"`
	// HasAccount is set if the server has loaded the watched account.
	HasAccount bool `json:"has_account"`
	// AccountKey is the account's public key. It is set only if the request wrongly used the name from the account's
	// JWT.
	AccountKey string `json:"account_key,omitempty"`
	// Peers lists the other servers of the system, so that the client knows whose responses to wait for.
	Peers []Peer `json:"peers,omitempty"`
	// Outages describes the configured links that are down, in the response to the first request. Each continues
	// "Server X". [I-24]
	Outages []string `json:"outages,omitempty"`
}

// Peer is another server of the system.
type Peer struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	CanWatch bool   `json:"can_watch"`
	Offline  bool   `json:"offline,omitempty"` // the server was seen recently, but no link leads to it now
}

// ParseRequest decodes and validates a request. A missing rate becomes DefaultRate.
func ParseRequest(data []byte) (Request, error) {
	r := Request{Spec: Spec{Rate: DefaultRate}}
	if len(data) > MaxRequestBytes {
		return r, fmt.Errorf("the request is larger than %d bytes", MaxRequestBytes)
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, err
	}
	return r, r.Validate()
}

// Validate returns an error if a server cannot act on r.
func (r *Request) Validate() error {
	const idCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	switch {
	case r.ID == "" || len(r.ID) > maxIDBytes || strings.Trim(r.ID, idCharacters) != "":
		return fmt.Errorf("the id must have 1 to %d letters, digits, '-' or '_'", maxIDBytes)
	case r.Stop:
		return nil
	case max(len(r.Account), len(r.Subject), len(r.Client), len(r.User)) > maxTextBytes:
		return fmt.Errorf("account, subject, client and user may each have at most %d bytes", maxTextBytes)
	case r.Account == "":
		return errors.New("the account is missing")
	case !subject.Valid(r.Subject):
		return fmt.Errorf("%q is not a valid subject", r.Subject)
	case r.Rate < 1 || r.Rate > MaxRate:
		return fmt.Errorf("the rate must be from 1 to %d messages a second, not %d", MaxRate, r.Rate)
	case r.Slower < 0:
		return fmt.Errorf("slower must not be negative, but is %v", r.Slower)
	case r.ResponseTimeout < 0 || r.ResponseTimeout > MaxResponseTimeout:
		return fmt.Errorf("the response timeout must be positive and at most %v, but is %v", MaxResponseTimeout, r.ResponseTimeout)
	}
	return nil
}

// Describe returns a description of the messages that s selects, for a log or a terminal.
func (s *Spec) Describe() string {
	text := fmt.Sprintf("%q in account %q", s.Subject, s.Account)
	if s.Client != "" {
		text += fmt.Sprintf(", from client %q", s.Client)
	}
	if s.User != "" {
		text += fmt.Sprintf(", from user %q", s.User)
	}
	if s.Failed {
		text += ", if failed"
	}
	if s.Slower > 0 {
		text += fmt.Sprintf(", if slower than %v", s.Slower)
	}
	if s.Failed && s.Slower > 0 {
		text += " (both must hold)"
	}
	return text
}
