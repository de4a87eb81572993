package protocol

import "time"

// RequestInfoHeader is the header that identifies the requester to a service. One that
// a client sends is replaced by the import.
const RequestInfoHeader = "Nats-Request-Info"

// RequestInfo is the value of that header. An import that does not share its users includes the account and
// the round trip only.
type RequestInfo struct {
	Start      time.Time     `json:"start,omitzero"`
	Host       string        `json:"host,omitempty"`
	ID         uint64        `json:"id,omitempty"`
	Account    string        `json:"acc,omitempty"`
	Service    string        `json:"svc,omitempty"`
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
	NameTag    string        `json:"name_tag,omitempty"` // the user's, where User is a key
	Tags       []string      `json:"tags,omitempty"`
	Kind       string        `json:"kind,omitempty"`
	ClientType string        `json:"client_type,omitempty"`
	ClientID   string        `json:"client_id,omitempty"`
	Nonce      string        `json:"nonce,omitempty"`
}
