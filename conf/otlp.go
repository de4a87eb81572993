package conf

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// OTLP configures the export of traced messages as spans to an OpenTelemetry collector.
// For fields that are zero the environment counts, then the default. [O-10]
type OTLP struct {
	// Off is set by "otlp: false", which the environment cannot switch on. [O-11]
	Off bool

	URL         string
	Headers     map[string]string
	Compression string        // gzip or none
	Timeout     time.Duration // of one request

	// PEM files: the authority of the collector's certificate, and the client certificate.
	CAFile, CertFile, KeyFile string

	Service    string            // service.name
	Attributes map[string]string // added to the resource

	// Accounts are those whose messages are exported, all but the system account if
	// empty.
	Accounts []string

	// Limit is how many messages per second are exported, for each account. Negative
	// means unlimited.
	Limit int

	Interval time.Duration // longest wait of a span
	Queue    int           // spans waiting
	Batch    int           // spans in a request

	RedactSubjects bool
	RedactNames    bool
	Adhoc          bool
	Collector      bool
}

// Compressions of OTLP.
const (
	OTLPGzip          = "gzip"
	OTLPNoCompression = "none"
)

// tracesPath is the path to which spans are posted. [O-10]
const tracesPath = "/v1/traces"

// errOTLPURL does not show the address: it may have a password in it. [O-13]
var errOTLPURL = errors.New("url has to be that of a collector, such as http://127.0.0.1:4318")

// ParseOTLPURL reads the address of a collector, and appends the path for spans unless
// it is there already.
func ParseOTLPURL(address string) (*url.URL, error) {
	u, err := ParseOTLPEndpoint(address)
	if err != nil {
		return nil, err
	}
	if !strings.HasSuffix(u.Path, tracesPath) {
		if u.Path == "" {
			u.Path = "/" // or the result would be relative
		}
		u = u.JoinPath(tracesPath)
	}
	return u, nil
}

// ParseOTLPEndpoint reads the full address to which spans are posted.
func ParseOTLPEndpoint(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errOTLPURL
	}
	return u, nil
}

// Check returns an error for invalid fields. It does not show values that may be secret.
func (o *OTLP) Check() error {
	if o.URL != "" {
		if _, err := ParseOTLPURL(o.URL); err != nil {
			return err
		}
	}
	for name, value := range o.Headers {
		if !isHeaderName(name) {
			// The name is not shown: it is the whole header if a colon stands for the equals sign.
			return errors.New("headers: a key is not the name of an HTTP header: give name and value apart, without blanks or a colon in the name")
		}
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }) {
			return fmt.Errorf("headers: the value of %s has a control character in it", name)
		}
	}
	switch {
	case o.Compression != "" && o.Compression != OTLPGzip && o.Compression != OTLPNoCompression:
		return errors.New("compression has to be gzip or none")
	case o.Timeout < 0, o.Interval < 0:
		return errors.New("timeout and interval cannot be negative")
	case o.Queue < 0, o.Batch < 0:
		return errors.New("queue and batch cannot be negative")
	case (o.CertFile == "") != (o.KeyFile == ""):
		return errors.New("tls: a client certificate needs both cert_file and key_file")
	}
	return nil
}

// isHeaderName reports whether s can be the name of a header. [RFC 9110, 5.1]
func isHeaderName(s string) bool {
	for i := range len(s) {
		c := s[i]
		letter := 'a' <= c|0x20 && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && strings.IndexByte("!#$%&'*+-.^_`|~", c) < 0 {
			return false
		}
	}
	return s != ""
}
