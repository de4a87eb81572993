package protocol

import "time"

// RequestInfoHeader is the header that identifies the requester to a service. If a client sets this header itself,
// the service import replaces it.
const RequestInfoHeader = "Nats-Request-Info"

// RequestInfo is the JSON value of RequestInfoHeader. Unless the service import is configured to share the
// requester's details, only the account and the round-trip time are filled in.
type RequestInfo struct {
	Start      time.Time     `json:"start,omitzero"` // when the requester connected
	Host       string        `json:"host,omitempty"`
	ID         uint64        `json:"id,omitempty"` // the id of the requester's connection
	Account    string        `json:"acc,omitempty"`
	Service    string        `json:"svc,omitempty"` // the account that forwards the request, if any
	User       string        `json:"user,omitempty"`
	Name       string        `json:"name,omitempty"`
	Lang       string        `json:"lang,omitempty"`
	Version    string        `json:"ver,omitempty"`
	RTT        time.Duration `json:"rtt,omitempty"`
	Server     string        `json:"server,omitempty"`
	Cluster    string        `json:"cluster,omitempty"`
	Alternates []string      `json:"alts,omitempty"`
	Stop       time.Time     `json:"stop,omitzero"`
	JWT        string        `json:"jwt,omitempty"`
	IssuerKey  string        `json:"issuer_key,omitempty"`
	NameTag    string        `json:"name_tag,omitempty"` // the user's name, if User is a public key
	Tags       []string      `json:"tags,omitempty"`
	Kind       string        `json:"kind,omitempty"`
	ClientType string        `json:"client_type,omitempty"`
	ClientID   string        `json:"client_id,omitempty"`
	Nonce      string        `json:"nonce,omitempty"`
}
