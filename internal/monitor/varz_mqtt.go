package monitor

import (
	"time"

	"github.com/midge-nats/midge/conf"
)

// MQTTOptsVarz describes the MQTT listener.
type MQTTOptsVarz struct {
	Host              string        `json:"host,omitempty"`
	Port              int           `json:"port,omitempty"`
	NoAuthUser        string        `json:"no_auth_user,omitempty"`
	AuthTimeout       float64       `json:"auth_timeout,omitempty"` // seconds
	TLSMap            bool          `json:"tls_map,omitempty"`
	TLSTimeout        float64       `json:"tls_timeout,omitempty"` // seconds
	JsDomain          string        `json:"js_domain,omitempty"`
	AckWait           time.Duration `json:"ack_wait,omitempty"`
	MaxAckPending     uint16        `json:"max_ack_pending,omitempty"`
	TLSOCSPPeerVerify bool          `json:"tls_ocsp_peer_verify,omitempty"`
	TLSCertNotAfter   time.Time     `json:"tls_cert_not_after,omitzero"`
}

func describeMQTT(o *conf.MQTTOpts, port int) MQTTOptsVarz {
	return MQTTOptsVarz{
		Host: o.Host, Port: port, NoAuthUser: o.NoAuthUser, AuthTimeout: o.AuthTimeout, TLSMap: o.TLSBlock != nil && o.TLSBlock.Map,
		TLSTimeout: o.TLSTimeout, JsDomain: o.JSDomain, AckWait: o.AckWait, MaxAckPending: o.MaxAckPending,
		TLSOCSPPeerVerify: o.TLSBlock.VerifiesOCSP(), TLSCertNotAfter: earliestCertExpiry(o.TLSConfig),
	}
}
