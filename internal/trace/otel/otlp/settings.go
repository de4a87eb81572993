package otlp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/url"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// Settings is the export configuration after environment variables and defaults have been applied.
type Settings struct {
	conf.OTLP

	// Endpoint is where spans are posted.
	Endpoint *url.URL

	// TLS is the client's TLS configuration. Nil means the system's root CAs and no client certificate.
	TLS *tls.Config
}

// Defaults for settings that neither the configuration nor the environment provides. [otel.md 3]
const (
	defaultURL       = "http://localhost:4318"
	defaultTimeout   = 10 * time.Second
	defaultRateLimit = 100
	defaultInterval  = time.Second
	defaultQueueSize = 4096
	defaultBatchSize = 512
)

// Resolve fills each unset key of the configuration from the environment, or else from the defaults. The
// configuration may be nil. Resolve returns nil settings if export is not enabled. The warnings describe invalid
// environment variables. [O-10] [O-11]
func Resolve(given *conf.OTLP, getenv func(string) string) (s *Settings, warnings []string, err error) {
	env := environment{get: getenv}
	if !env.exportEnabled(given) {
		return nil, env.warnings, nil
	}
	s = new(Settings)
	if given != nil {
		s.OTLP = *given
	}
	if s.URL != "" {
		s.Endpoint, err = conf.ParseOTLPURL(s.URL)
		if err != nil {
			return nil, nil, fmt.Errorf("otlp: %w", err)
		}
	}
	env.fillSettings(s)
	if err := s.Check(); err != nil {
		return nil, env.warnings, fmt.Errorf("otlp: %w", err)
	}
	s.fillDefaults()
	s.TLS, err = loadTLS(&s.OTLP)
	if err != nil {
		return nil, env.warnings, fmt.Errorf("otlp: %w", err)
	}
	return s, env.warnings, nil
}

// Address returns the collector's URL without credentials and query, so that it is safe to log. [O-13]
func (s *Settings) Address() string {
	u := s.Endpoint
	return u.Scheme + "://" + u.Host + u.EscapedPath()
}

func (s *Settings) fillDefaults() {
	if s.Endpoint == nil {
		s.Endpoint, _ = conf.ParseOTLPURL(defaultURL) // cannot fail: defaultURL is valid
	}
	s.Compression = cmp.Or(s.Compression, conf.OTLPGzip)
	s.Timeout = cmp.Or(s.Timeout, defaultTimeout)
	s.Limit = cmp.Or(s.Limit, defaultRateLimit)
	s.Interval = cmp.Or(s.Interval, defaultInterval)
	s.Queue = cmp.Or(s.Queue, defaultQueueSize)
	s.Batch = min(cmp.Or(s.Batch, defaultBatchSize), s.Queue)
}

// loadTLS builds a TLS configuration from the configured certificate files. It returns nil if no files are
// configured.
func loadTLS(o *conf.OTLP) (*tls.Config, error) {
	if o.CAFile == "" && o.CertFile == "" && o.KeyFile == "" {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CAFile != "" {
		pem, err := textfile.ReadKeyMaterial(o.CAFile)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate", o.CAFile)
		}
	}
	if o.CertFile == "" {
		return c, nil
	}
	pair, err := textfile.LoadKeyPair(o.CertFile, o.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	c.Certificates = []tls.Certificate{pair}
	return c, nil
}
