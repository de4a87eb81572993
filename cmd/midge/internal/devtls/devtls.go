// Package devtls creates the certificates of midge dev --tls: a certificate authority (CA), a server certificate and a
// client certificate. The CA's private key is never written, so nobody can sign further certificates with it.
package devtls

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Files holds the absolute paths of the PEM files.
type Files struct {
	CA         string `json:"ca"`
	ServerCert string `json:"server_cert"`
	ServerKey  string `json:"server_key"`
	ClientCert string `json:"client_cert"`
	ClientKey  string `json:"client_key"`
}

// marker is the last line of each file that this package writes. PEM decoders ignore it.
const marker = "Created by midge dev, for tests only.\n"

const (
	validity = 365 * 24 * time.Hour
	// minValidity is how long existing certificates must remain valid in order to be reused.
	minValidity = 7 * 24 * time.Hour
)

// EnsureCertificates makes sure that dir contains certificates that are valid for the given host names and addresses,
// and returns the servers' TLS configuration. It reuses the certificates of an earlier run if they fit. It never
// replaces a file that it did not write. The private keys get the permissions keyMode.
func EnsureCertificates(dir string, hosts []string, keyMode fs.FileMode) (*Files, *tls.Config, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, nil, err
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	f := &Files{in("ca.pem"), in("server.pem"), in("server-key.pem"), in("client.pem"), in("client-key.pem")}
	if config, err := f.load(hosts); err == nil {
		return f, config, nil
	}
	for _, name := range []string{f.CA, f.ServerCert, f.ServerKey, f.ClientCert, f.ClientKey} {
		text, err := os.ReadFile(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, err
		}
		if err == nil && !bytes.HasSuffix(text, []byte(marker)) {
			return nil, nil, fmt.Errorf("%s was not created by midge dev: choose another directory", name)
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, nil, err
	}
	if err := f.create(hosts, keyMode); err != nil {
		return nil, nil, err
	}
	config, err := f.load(hosts)
	return f, config, err
}

// load reads the files, and checks that they belong together and are valid for hosts.
func (f *Files) load(hosts []string) (*tls.Config, error) {
	ca, caErr := os.ReadFile(f.CA)
	server, serverErr := tls.LoadX509KeyPair(f.ServerCert, f.ServerKey)
	client, clientErr := tls.LoadX509KeyPair(f.ClientCert, f.ClientKey)
	if err := errors.Join(caErr, serverErr, clientErr); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	verify := x509.VerifyOptions{Roots: roots, CurrentTime: time.Now().Add(minValidity), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	if _, err := client.Leaf.Verify(verify); err != nil {
		return nil, err
	}
	for _, verify.DNSName = range hosts {
		if _, err := server.Leaf.Verify(verify); err != nil {
			return nil, err
		}
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{server}, ClientCAs: roots, ClientAuth: tls.VerifyClientCertIfGiven,
	}, nil
}

func (f *Files) create(hosts []string, keyMode fs.FileMode) error {
	authority := newTemplate("midge dev CA")
	authority.IsCA, authority.KeyUsage = true, x509.KeyUsageCertSign
	ca, err := issueCertificate(authority, nil)
	if err != nil {
		return err
	}
	server := newTemplate("midge dev server", x509.ExtKeyUsageServerAuth)
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip := net.ParseIP(host); ip != nil {
			server.IPAddresses = append(server.IPAddresses, ip)
		} else {
			server.DNSNames = append(server.DNSNames, host)
		}
	}
	writePair := func(template *x509.Certificate, certFile, keyFile string) error {
		cert, err := issueCertificate(template, ca)
		if err != nil {
			return err
		}
		key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
		if err != nil {
			return err
		}
		return errors.Join(writePEM(certFile, "CERTIFICATE", cert.Leaf.Raw, 0o644), writePEM(keyFile, "PRIVATE KEY", key, keyMode))
	}
	if err := writePEM(f.CA, "CERTIFICATE", ca.Leaf.Raw, 0o644); err != nil {
		return err
	}
	return errors.Join(writePair(server, f.ServerCert, f.ServerKey),
		writePair(newTemplate("client", x509.ExtKeyUsageClientAuth), f.ClientCert, f.ClientKey))
}

func newTemplate(name string, usage ...x509.ExtKeyUsage) *x509.Certificate {
	start := time.Now().Add(-time.Hour) // a container's clock may be ahead of the host's
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: start, NotAfter: start.Add(validity),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage,
	}
}

// issueCertificate creates a key and a certificate that is signed by ca, or self-signed if ca is nil.
func issueCertificate(template *x509.Certificate, ca *tls.Certificate) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Leaf: leaf, PrivateKey: key}, err
}

func writePEM(name, kind string, der []byte, mode fs.FileMode) error {
	return os.WriteFile(name, append(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), marker...), mode)
}
