package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/base/textfile"
)

// TLSConfigOpts are the options of GenTLSConfig.
type TLSConfigOpts struct {
	CertFile string
	KeyFile  string
	CaFile   string  // CA certificates for verifying the peer
	Verify   bool    // require and verify client certificates
	Timeout  float64 // in seconds; GenTLSConfig ignores it, but callers may assign it to Options.TLSTimeout
}

// GenTLSConfig loads the certificate files and returns a TLS configuration for an option such as Options.TLSConfig.
func GenTLSConfig(o *TLSConfigOpts) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	switch {
	case o.CertFile != "" && o.KeyFile == "":
		return nil, errors.New("missing 'key_file' in TLS configuration")
	case o.CertFile == "" && o.KeyFile != "":
		return nil, errors.New("missing 'cert_file' in TLS configuration")
	case o.CertFile != "":
		cert, err := textfile.LoadKeyPair(o.CertFile, o.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("error parsing X509 certificate/key pair: %w", err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	if o.Verify {
		config.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if o.CaFile == "" {
		return config, nil
	}
	pem, err := textfile.ReadKeyMaterial(o.CaFile)
	if err != nil {
		return nil, fmt.Errorf("certificate authority: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("failed to parse root ca certificate %q", o.CaFile)
	}
	config.ClientCAs, config.RootCAs = pool, pool
	return config, nil
}
