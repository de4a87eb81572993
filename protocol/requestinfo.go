package protocol

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/header"
)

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
	Service    string        `json:"svc,omitempty"` // the account that passes the request on for the requester, if any
	User       string        `json:"user,omitempty"`
	Name       string        `json:"name,omitempty"` // the connection name in CONNECT
	Lang       string        `json:"lang,omitempty"`
	Version    string        `json:"ver,omitempty"`
	RTT        time.Duration `json:"rtt,omitempty"`
	Server     string        `json:"server,omitempty"`
	Cluster    string        `json:"cluster,omitempty"`
	Alternates []string      `json:"alts,omitempty"` // present for compatibility with nats-server's format
	Stop       time.Time     `json:"stop,omitzero"`  // when the requester disconnected; midge does not set it
	JWT        string        `json:"jwt,omitempty"`
	IssuerKey  string        `json:"issuer_key,omitempty"` // public key of the issuer of the user's JWT
	NameTag    string        `json:"name_tag,omitempty"`   // the user's name, if User is a public key
	Tags       []string      `json:"tags,omitempty"`
	Kind       string        `json:"kind,omitempty"`        // kind of connection, such as "Client"
	ClientType string        `json:"client_type,omitempty"` // protocol of a client, such as "nats" or "websocket"
	ClientID   string        `json:"client_id,omitempty"`   // MQTT client ID; midge does not set it
	Nonce      string        `json:"nonce,omitempty"`       // the nonce sent to the requester; midge does not set it
}

// AppendWithoutRequestInfo appends the header block hdr to dst without RequestInfoHeader. It also omits an MQTT
// Response Topic, because nothing else would show that another account has chosen it.
func AppendWithoutRequestInfo(dst, hdr []byte) []byte {
	if HeaderValue(hdr, header.Response) != nil {
		hdr = AppendWithoutHeader(nil, hdr, header.Response)
	}
	return AppendWithoutHeader(dst, hdr, RequestInfoHeader)
}
