package conf

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/textfile"
)

// tlsEntry holds the values of a tls block that is being decoded.
type tlsEntry struct {
	TLS
	minVersion   uint16
	cipherSuites []uint16
	curves       []tls.CurveID
	certs        []certFiles
}

// certFiles holds the paths of a certificate file and its key file.
type certFiles struct{ cert, key string }

// The decoders for the options in a tls block. linkTLSFields is for routes and gateways, the only connections that
// support verify_cert_and_check_known_urls.
var tlsFields, linkTLSFields optionDecoders[tlsEntry]

func init() {
	type T = tlsEntry
	tlsFields = optionDecoders[T]{
		"cert_file": stringOption(func(t *T) *string { return &t.CertFile }),
		"key_file":  stringOption(func(t *T) *string { return &t.KeyFile }),
		"ca_file":   stringOption(func(t *T) *string { return &t.CaFile }),
		"certs":     func(d *decoder, t *T, f *field) { t.certs = d.decodeCertFiles(f) },
		"verify":    decodeVerify,
		"verify_and_map": func(d *decoder, t *T, f *field) {
			boolOption(func(t *T) *bool { return &t.Map })(d, t, f)
			t.Verify = t.Verify || t.Map
		},
		"insecure":          boolOption(func(t *T) *bool { return &t.Insecure }),
		"timeout":           warnIfNegative(negativeTLSTimeout, secondsOption(func(t *T) *float64 { return &t.Timeout })),
		"handshake_first":   decodeHandshakeFirst,
		"min_version":       decodeMinVersion,
		"cipher_suites":     decodeCipherSuites,
		"curve_preferences": decodeCurves,
		"pinned_certs":      decodePinnedCerts,

		"connection_rate_limit":        intOption(func(t *T) *int64 { return &t.RateLimit }),
		"allow_insecure_cipher_suites": ignoredOption[T]("insecure suites in cipher_suites are always refused"),
		"ocsp_peer":                    decodeOCSPPeer,
		"cert_store":                   unsupportedOption[T](remedyCertStore),
		"cert_match":                   unsupportedOption[T](remedyCertStore),
		"cert_match_by":                unsupportedOption[T](remedyCertStore),
		"ca_certs_match":               unsupportedOption[T](remedyCertStore),
		"cert_match_skip_invalid":      unsupportedOption[T](remedyCertStore),

		"verify_cert_and_check_known_urls": func(d *decoder, _ *T, f *field) {
			d.fail(f.Pos, "verify_cert_and_check_known_urls not supported in this context")
		},
	}
	tlsFields.addAliases("handshake_first", "first", "immediate")
	tlsFields.addAliases("certs", "certificates")
	linkTLSFields = maps.Clone(tlsFields)
	linkTLSFields["verify_cert_and_check_known_urls"] = func(d *decoder, t *T, f *field) {
		boolOption(func(t *T) *bool { return &t.KnownURLs })(d, t, f)
		t.Verify = t.Verify || t.KnownURLs
	}
}

// decodeTLSBlock decodes a tls block and loads the certificate files that it names. On failure it reports the problem
// and returns nil for both results.
func (d *decoder) decodeTLSBlock(f *field, fields optionDecoders[tlsEntry]) (*TLS, *tls.Config) {
	m, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "TLS options should be a map/struct, got %s", typeName(f.Node.Value))
		return nil, nil
	}
	t := &tlsEntry{TLS: TLS{Pos: Pos(f.Pos)}, minVersion: tls.VersionTLS12}
	before := len(d.problems)
	decodeBlock(d, fields, t, m, unknownTLSKey)
	if len(d.problems) > before {
		return nil, nil
	}
	cfg, err := t.config()
	if err != nil {
		d.fail(f.Pos, "%v", err)
		return nil, nil
	}
	return &t.TLS, cfg
}

// config loads the certificates and returns the TLS configuration.
func (t *tlsEntry) config() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: t.minVersion, CipherSuites: t.cipherSuites, CurvePreferences: t.curves, InsecureSkipVerify: t.Insecure}
	switch {
	case t.CertFile != "" && t.KeyFile == "":
		return nil, fmt.Errorf("missing 'key_file' in TLS configuration")
	case t.CertFile == "" && t.KeyFile != "":
		return nil, fmt.Errorf("missing 'cert_file' in TLS configuration")
	case t.CertFile != "":
		t.certs = append([]certFiles{{t.CertFile, t.KeyFile}}, t.certs...)
	}
	for _, files := range t.certs {
		cert, err := textfile.LoadKeyPair(files.cert, files.key)
		if err != nil {
			return nil, fmt.Errorf("error parsing X509 certificate/key pair: %w", err)
		}
		cfg.Certificates = append(cfg.Certificates, cert)
	}
	switch {
	case t.Verify && t.VerifyOptional:
		return nil, errors.New("error parsing tls config, cannot combine 'verify: optional' with options requiring client certificates")
	case t.Verify:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	case t.VerifyOptional:
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if t.CaFile != "" {
		pem, err := textfile.ReadKeyMaterial(t.CaFile)
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("failed to parse root ca certificate %q", t.CaFile)
		}
		cfg.ClientCAs, cfg.RootCAs = pool, pool
	}
	if len(t.Pinned) > 0 {
		cfg.VerifyConnection = pinnedCertVerifier(t.Pinned)
	}
	return cfg, nil
}

// pinnedCertVerifier returns a function for tls.Config.VerifyConnection that requires the peer's certificate to have
// one of the pinned public keys. Each element of keys is the hexadecimal SHA-256 hash of a DER-encoded public key. The
// check is made in addition to the normal certificate verification.
func pinnedCertVerifier(keys []string) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("pinned certificates: none was presented")
		}
		sum := sha256.Sum256(s.PeerCertificates[0].RawSubjectPublicKeyInfo)
		if key := hex.EncodeToString(sum[:]); !slices.Contains(keys, key) {
			return fmt.Errorf("pinned certificates: the key %s is not among them", key)
		}
		return nil
	}
}

func (d *decoder) decodeCertFiles(f *field) []certFiles {
	var list []certFiles
	for _, n := range d.decodeListOfMaps(f, "certs should", "certs entry") {
		var c certFiles
		decodeBlock(d, optionDecoders[certFiles]{
			"cert_file": stringOption(func(c *certFiles) *string { return &c.cert }),
			"key_file":  stringOption(func(c *certFiles) *string { return &c.key }),
		}, &c, n.Value.(*tree), unknownTLSKey)
		list = append(list, c)
	}
	return list
}

func decodeVerify(d *decoder, t *tlsEntry, f *field) {
	switch text, isText := f.Node.Value.(string); {
	case strings.EqualFold(text, "optional"):
		t.VerifyOptional = true
	case isText && text != "" && valueKindIfUnquoted(text) != kindBool:
		d.fail(f.Pos, "%s has to be true, false or optional, not %q", f.Key, text)
	default:
		boolOption(func(t *tlsEntry) *bool { return &t.Verify })(d, t, f)
	}
}

// autoHandshakeFallback is how long a server with handshake_first: "auto" waits for the client to begin the TLS
// handshake before it falls back to sending INFO first. [P-25]
const autoHandshakeFallback = 50 * time.Millisecond

func decodeHandshakeFirst(d *decoder, t *tlsEntry, f *field) {
	switch v := f.Node.Value.(type) {
	case bool:
		t.HandshakeFirst = v
	case string:
		switch strings.ToLower(v) {
		case "true", "on":
			t.HandshakeFirst = true
		case "false", "off":
		case "auto", "auto_fallback":
			t.HandshakeFirst, t.Fallback = true, autoHandshakeFallback
		default:
			wait, err := time.ParseDuration(v)
			if err != nil {
				d.fail(f.Pos, "field %q's value %q is invalid", f.Key, v)
				return
			}
			t.HandshakeFirst, t.Fallback = true, wait
		}
	default:
		d.fail(f.Pos, "field %q should be a boolean or a string, got %s", f.Key, typeName(v))
	}
}

func decodeMinVersion(d *decoder, t *tlsEntry, f *field) {
	switch v := fmt.Sprint(f.Node.Value); v {
	case "1.2":
		t.minVersion = tls.VersionTLS12
	case "1.3":
		t.minVersion = tls.VersionTLS13
	default:
		d.fail(f.Pos, "error parsing tls config, unknown min_version %q, supported are 1.2 and 1.3", v)
	}
}

func decodeCipherSuites(d *decoder, t *tlsEntry, f *field) {
	known := make(map[string]uint16)
	for _, s := range tls.CipherSuites() {
		known[s.Name] = s.ID
	}
	for _, s := range tls.InsecureCipherSuites() {
		if list, _ := f.Node.Value.([]*node); slices.ContainsFunc(list, func(n *node) bool { return n.Value == s.Name }) {
			d.fail(f.Pos,
				`unrecognized cipher %s: remove it from "cipher_suites"; midge refuses insecure suites, also with allow_insecure_cipher_suites`, s.Name)
			return
		}
	}
	t.cipherSuites = append(t.cipherSuites, decodeTLSNames(d, f, known, "cipher")...)
}

func decodeCurves(d *decoder, t *tlsEntry, f *field) {
	known := map[string]tls.CurveID{
		"CurveP256": tls.CurveP256, "CurveP384": tls.CurveP384, "CurveP521": tls.CurveP521, "X25519": tls.X25519,
		"X25519MLKEM768": tls.X25519MLKEM768,
	}
	t.curves = append(t.curves, decodeTLSNames(d, f, known, "curve preference")...)
}

// decodeTLSNames decodes a list of cipher suite or curve names and returns their crypto/tls identifiers. The known
// argument maps each valid name to its identifier, and the what argument names the kind of entry in error messages.
func decodeTLSNames[T any](d *decoder, f *field, known map[string]T, what string) (ids []T) {
	list := d.stringsWithPos(f)
	if len(list) == 0 {
		d.fail(f.Pos, "error parsing tls config, '%s' cannot be empty", f.Key)
	}
	for _, name := range list {
		if id, ok := known[name.text]; ok {
			ids = append(ids, id)
		} else {
			d.fail(name.pos, "unrecognized %s %s", what, name.text)
		}
	}
	return ids
}

// decodePinnedCerts decodes pinned_certs, a list of hexadecimal SHA-256 hashes of public keys. See pinnedCertVerifier.
func decodePinnedCerts(d *decoder, t *tlsEntry, f *field) {
	for _, w := range d.stringsWithPos(f) {
		if sum, err := hex.DecodeString(w.text); err != nil || len(sum) != sha256.Size {
			d.fail(w.pos, "error parsing tls config, '%s' key %s does not look like hex-encoded sha256 of DER encoded SubjectPublicKeyInfo", f.Key, w.text)
		}
		t.Pinned = append(t.Pinned, strings.ToLower(w.text))
	}
}

// decodeClientTLS decodes the tls block of the client listener. [C-24]
func decodeClientTLS(d *decoder, o *Options, f *field) {
	t, cfg := d.decodeTLSBlock(f, tlsFields)
	if t == nil {
		return
	}
	o.TLSBlock = t
	o.TLSConfig = cfg
	o.TLS = true
	o.TLSCert = t.CertFile
	o.TLSKey = t.KeyFile
	o.TLSCaCert = t.CaFile
	o.TLSVerify = t.Verify
	o.TLSMap = t.Map
	o.TLSTimeout = t.Timeout
	o.TLSHandshakeFirst, o.TLSHandshakeFirstFallback = t.HandshakeFirst, t.Fallback
	o.TLSRateLimit = t.RateLimit
}
