package conf

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// OTLP configures the export of traced messages as spans to an OpenTelemetry collector. A field that is zero takes
// its value from the environment or, if the environment does not set it, from the default. [O-10]
type OTLP struct {
	// Off is set by "otlp: false". It disables the export even if environment variables would enable it. [O-11]
	Off bool

	URL         string
	Headers     map[string]string
	Compression string        // gzip or none
	Timeout     time.Duration // timeout for each export request

	// Paths of PEM files: the CA that issued the collector's certificate, and the client certificate with its key.
	CAFile, CertFile, KeyFile string

	Service    string            // value of the service.name resource attribute
	Attributes map[string]string // additional resource attributes

	// Accounts lists the accounts whose traced messages are exported. If it is empty, all accounts except the system
	// account are exported.
	Accounts []string

	// Limit is the maximum number of messages per second that are exported for each account. Negative means unlimited.
	Limit int

	Interval time.Duration // maximum time that a span waits before it is sent
	Queue    int           // maximum number of spans waiting to be sent
	Batch    int           // maximum number of spans per request

	RedactSubjects bool // keep only the first token of each subject
	RedactNames    bool // leave out client names
	Adhoc          bool // also export messages traced with a Nats-Trace-Dest header alone, without traceparent

	// Collector declares that the command "midge trace export" exports spans for the other servers on a message's
	// path. This server then makes its spans children of the span that the command exports for the previous server.
	Collector bool
}

// The values of OTLP.Compression.
const (
	OTLPGzip          = "gzip"
	OTLPNoCompression = "none"
)

// tracesPath is the path to which spans are posted. [O-10]
const tracesPath = "/v1/traces"

// errOTLPURL is the error for an invalid collector URL. It omits the URL, which may contain a password. [O-13]
var errOTLPURL = errors.New("url has to be that of a collector, such as http://127.0.0.1:4318")

// ParseOTLPURL parses the base URL of a collector and appends the path /v1/traces, unless the URL already ends with
// that path.
func ParseOTLPURL(address string) (*url.URL, error) {
	u, err := ParseOTLPEndpoint(address)
	if err != nil {
		return nil, err
	}
	if !strings.HasSuffix(u.Path, tracesPath) {
		if u.Path == "" {
			// Without a leading slash, JoinPath would produce a relative path.
			u.Path = "/"
		}
		u = u.JoinPath(tracesPath)
	}
	return u, nil
}

// ParseOTLPEndpoint parses the complete URL to which spans are posted. Unlike ParseOTLPURL, it does not append a
// path.
func ParseOTLPEndpoint(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || !hasHTTPScheme(u) || u.Hostname() == "" {
		return nil, errOTLPURL
	}
	return u, nil
}

// Check returns an error if a field is invalid. The error never includes values that may be secret.
func (o *OTLP) Check() error {
	if o.URL != "" {
		if _, err := ParseOTLPURL(o.URL); err != nil {
			return err
		}
	}
	for name, value := range o.Headers {
		if !isHeaderName(name) {
			// The error does not quote the invalid name, because it may contain a secret. That happens if the user
			// wrote "name: value" instead of "name=value".
			return errors.New("headers: a key is not the name of an HTTP header: give name and value apart, without blanks or a colon in the name")
		}
		if strings.ContainsFunc(value, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }) {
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
		digit := '0' <= c && c <= '9'
		if !letter && !digit && strings.IndexByte("!#$%&'*+-.^_`|~", c) < 0 {
			return false
		}
	}
	return s != ""
}

// OTLPNoTimeout is the value of OTLP.Timeout for requests without a time limit, since zero selects the default.
const OTLPNoTimeout time.Duration = 100 * 365 * 24 * time.Hour
