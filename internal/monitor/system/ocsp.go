package system

import (
	"crypto/sha256"
	"crypto/x509"
)

// The types of the events about revoked certificates. [V-4]
const (
	typePeerReject  = "io.nats.server.advisory.v1.ocsp_peer_reject"
	typeLinkInvalid = "io.nats.server.advisory.v1.ocsp_peer_link_invalid"
)

// certInfo describes a certificate in events.
type certInfo struct {
	Subject     string `json:"subject,omitempty"`
	Issuer      string `json:"issuer,omitempty"`
	Fingerprint []byte `json:"fingerprint,omitempty"` // SHA-256 of Raw
	Raw         []byte `json:"raw,omitempty"`
}

func describeCert(c *x509.Certificate) certInfo {
	sum := sha256.Sum256(c.Raw)
	return certInfo{Subject: c.Subject.String(), Issuer: c.Issuer.String(), Fingerprint: sum[:], Raw: c.Raw}
}

// PublishPeerRejected publishes an event saying that the ocsp_peer check rejected a connection of the given kind. [V-4]
func (s *System) PublishPeerRejected(kind string, peer *x509.Certificate, reason string) {
	s.publish("$SYS.SERVER."+s.id+".OCSP.PEER.CONN.REJECT", func() any {
		e := s.newEvent(typePeerReject)
		e["kind"] = kind
		e["peer"] = describeCert(peer)
		e["reason"] = reason
		return e
	})
}

// PublishPeerLinkInvalid publishes an event saying that a certificate in the peer's chain failed the OCSP check. The
// link argument is that certificate. [V-4]
func (s *System) PublishPeerLinkInvalid(peer, link *x509.Certificate, reason string) {
	s.publish("$SYS.SERVER."+s.id+".OCSP.PEER.LINK.INVALID", func() any {
		e := s.newEvent(typeLinkInvalid)
		e["link"] = describeCert(link)
		e["peer"] = describeCert(peer)
		e["reason"] = reason
		return e
	})
}
