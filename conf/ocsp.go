package conf

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"time"
)

// The defaults of ocsp_peer and ocsp_cache; times are in seconds. [V-1] [V-5]
const (
	DefaultOCSPTimeout      = 2.0
	DefaultOCSPClockSkew    = 30.0
	DefaultOCSPTTL          = 3600.0 // cache lifetime of a response without a NextUpdate time
	DefaultOCSPSaveInterval = 300.0
	DefaultOCSPCacheDir     = "_rc_"
)

// OCSPPeer is the ocsp_peer option of a tls block. Times are in seconds. [V-1]
type OCSPPeer struct {
	Verify                 bool
	Timeout                float64 // how long to wait for the OCSP responder (ca_timeout); 0 for the default
	ClockSkew              float64 // tolerated offset from the responder's clock; 0 means none, not the default
	TTLUnsetNextUpdate     float64 // cache lifetime of a response without a NextUpdate time; 0 for the default
	WarnOnly               bool    // log a failed check but accept the peer
	UnknownIsGood          bool    // accept a certificate that the responder does not know
	AllowWhenCAUnreachable bool
}

// VerifiesOCSP reports whether the tls block enables ocsp_peer verification. t may be nil.
func (t *TLS) VerifiesOCSP() bool { return t != nil && t.OCSPPeer != nil && t.OCSPPeer.Verify }

// OCSPMode selects the server certificates to which an OCSP response is stapled. [V-10]
type OCSPMode uint8

// The OCSP stapling modes.
const (
	OCSPModeAuto   OCSPMode = iota // staple a response only to certificates with the Must-Staple extension
	OCSPModeAlways                 // staple a response to every certificate, and stop the server if one is revoked
	OCSPModeNever                  // never staple
	OCSPModeMust                   // staple to Must-Staple certificates only, and stop the server if one is revoked
)

// OCSPConfig is the ocsp option. [V-10]
type OCSPConfig struct {
	Mode         OCSPMode
	OverrideURLs []string // OCSP responders to use instead of those named in the certificates
	// ClockSkew is by how much the time at which a staple was issued may lie ahead, up to 5 minutes. nil selects 30
	// seconds.
	ClockSkew *time.Duration
}

// maxStapleClockSkew is the limit of ocsp.allowed_clockskew.
const maxStapleClockSkew = 5 * time.Minute

func checkStapleClockSkew(skew *time.Duration) error {
	if skew == nil {
		return nil
	}
	if *skew < 0 || *skew > maxStapleClockSkew {
		return fmt.Errorf("error parsing ocsp allowed_clockskew: %v is not between 0 and %v", *skew, maxStapleClockSkew)
	}
	return nil
}

// The types of OCSP response cache, for OCSPResponseCacheConfig.Type.
const (
	OCSPCacheLocal = "local"
	OCSPCacheNone  = "none"
)

// OCSPResponseCacheConfig is the ocsp_cache option. A zero field selects the default. [V-5]
type OCSPResponseCacheConfig struct {
	Type            string
	LocalStore      string  // directory in which the cache is saved
	PreserveRevoked bool    // never evict "revoked" responses from a full cache
	SaveInterval    float64 // seconds
}

// checkOCSP returns an error if the OCSP options are invalid, or if a tls block enables ocsp_peer without the
// certificate verification that ocsp_peer needs.
func (o *Options) checkOCSP() error {
	if c := o.OCSPConfig; c != nil {
		if c.Mode > OCSPModeMust {
			return fmt.Errorf("ocsp: unsupported mode %d", c.Mode)
		}
		if err := checkStapleClockSkew(c.ClockSkew); err != nil {
			return err
		}
		for _, u := range c.OverrideURLs {
			if err := checkResponderURL(u); err != nil {
				return err
			}
		}
	}
	if c := o.OCSPCacheConfig; c != nil && c.Type != "" && c.Type != OCSPCacheLocal && c.Type != OCSPCacheNone {
		return fmt.Errorf("ocsp_cache: unknown type [%s]: use local or none", c.Type)
	}
	web := o.Websocket.TLSConfig
	if o.Websocket.NoTLS {
		web = nil
	}
	errs := []error{
		checkOCSPListener(o.TLSBlock, o.TLSConfig), checkOCSPListener(o.Websocket.TLSBlock, web),
		checkOCSPListener(o.LeafNode.TLSBlock, o.LeafNode.TLSConfig), checkOCSPListener(o.MQTT.TLSBlock, o.MQTT.TLSConfig),
		// Route and gateway listeners always require a client certificate, so only their dialing side needs to be
		// checked.
		checkOCSPDialer(o.Cluster.TLSBlock, o.Cluster.TLSConfig), checkOCSPDialer(o.Gateway.TLSBlock, o.Gateway.TLSConfig),
	}
	for _, r := range o.Gateway.Gateways {
		errs = append(errs, checkOCSPDialer(r.TLSBlock, r.TLSConfig))
	}
	for _, r := range o.LeafNode.Remotes {
		errs = append(errs, checkOCSPDialer(r.TLSBlock, r.TLSConfig))
	}
	return errors.Join(errs...)
}

func checkResponderURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Host == "" || !hasHTTPScheme(u) {
		return errors.New(`ocsp: a responder needs an http or https URL, such as "http://ocsp.example.com"`)
	}
	return nil
}

func hasHTTPScheme(u *url.URL) bool { return u.Scheme == "http" || u.Scheme == "https" }

// checkOCSPListener returns an error if a listener enables ocsp_peer but does not verify client certificates.
func checkOCSPListener(block *TLS, cfg *tls.Config) error {
	switch {
	case !block.VerifiesOCSP():
		return nil
	case cfg == nil:
		return block.errorWithBlockPos("ocsp_peer needs TLS, which is switched off: switch it on, or remove ocsp_peer")
	case cfg.ClientAuth < tls.VerifyClientCertIfGiven:
		return block.errorWithBlockPos(
			"OCSP peer verification for client connections requires TLS verify (mTLS) to be enabled: add verify: true, or remove ocsp_peer")
	}
	return nil
}

// checkOCSPDialer returns an error if an outgoing connection enables ocsp_peer but does not verify the remote
// server's certificate chain.
func checkOCSPDialer(block *TLS, cfg *tls.Config) error {
	if block.VerifiesOCSP() && (cfg == nil || cfg.InsecureSkipVerify) {
		return block.errorWithBlockPos("ocsp_peer needs a verified certificate: remove insecure, or remove ocsp_peer")
	}
	return nil
}

// errorWithBlockPos returns an error with the given text, prefixed with the position of the tls block.
func (t *TLS) errorWithBlockPos(text string) error {
	return errors.New(Problem{Pos: t.Pos, Text: text}.String())
}
