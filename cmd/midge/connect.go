package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// connectFlags are the flags that configure a command's client connection to a NATS server.
type connectFlags struct {
	server, user, password, token string
	creds, nkey                   string // file names
	tls, tlsFirst                 bool   // tls requires TLS; tlsFirst does the handshake before INFO
	tlsCert, tlsKey, tlsCA        string // file names
}

// register adds the connection flags to a command. Their defaults come from environment variables. Some of these
// variables, such as MIDGE_USER, are the same ones that configure the server, so that a command run inside the server's
// container needs no flags.
func (c *connectFlags) register(flags *pflag.FlagSet, getenv func(string) string) {
	text := func(v *string, name, variable, fallback, help string) {
		if env := getenv(variable); env != "" {
			fallback = env
		}
		flags.StringVar(v, name, fallback, help+" ($"+variable+")")
		if f := flags.Lookup(name); name == "password" || name == "token" {
			f.DefValue = "" // help must not show secrets
		} else if name == "server" {
			f.DefValue = withoutPassword(f.DefValue)
		}
	}
	text(&c.server, "server", "MIDGE_SERVER", nats.DefaultURL, "NATS server `url`, several with commas")
	text(&c.user, "user", "MIDGE_USER", "", "user `name`")
	text(&c.password, "password", "MIDGE_PASS", "", "`password` of the user")
	text(&c.token, "token", "MIDGE_AUTH", "", "authorization `token`")
	text(&c.creds, "creds", "MIDGE_CREDS", "", "credentials `file` of the user")
	text(&c.nkey, "nkey", "MIDGE_NKEY", "", "`file` with the nkey seed of the user")
	flags.BoolVar(&c.tls, "tls", false, "require TLS")
	flags.BoolVar(&c.tlsFirst, "tlsfirst", false, "do the TLS handshake before INFO")
	flags.StringVar(&c.tlsCert, "tlscert", "", "client certificate `file`")
	flags.StringVar(&c.tlsKey, "tlskey", "", "private key `file` of the client certificate")
	flags.StringVar(&c.tlsCA, "tlscacert", "", "`file` of the authority that signed the server's certificate")
}

// systemUserAdvice explains how to connect as a user of the system account.
const systemUserAdvice = `connect as a user of the system account, with --user and --password.
That is the account that system_account names in the configuration, or $SYS if there is no such option.
If it has no user, write in the accounts block, with the account's name for NAME:
  NAME { users: [ { user: admin, password: "a secret" } ] }`

// unknownAuthorityAdvice explains how to trust a server's certificate.
const unknownAuthorityAdvice = "give the authority that signed the server's certificate: --tlscacert FILE"

// options returns the nats.go connection options for the flags. It never prompts for a password, because the commands
// may run in scripts.
func (c *connectFlags) options(name string, timeout time.Duration) ([]nats.Option, error) {
	o := []nats.Option{nats.Name(name), nats.Timeout(timeout), nats.NoReconnect()}
	if c.user != "" {
		o = append(o, nats.UserInfo(c.user, c.password))
	}
	if c.token != "" {
		o = append(o, nats.Token(c.token))
	}
	if c.creds != "" {
		text, err := textfile.ReadKeyMaterial(c.creds)
		if err != nil {
			return nil, fmt.Errorf("credentials file: %w", err)
		}
		o = append(o, nats.UserCredentialBytes(text))
	}
	if c.nkey != "" {
		text, err := textfile.ReadKeyMaterial(c.nkey)
		if err != nil {
			return nil, fmt.Errorf("nkey file: %w", err)
		}
		keys, err := nkeys.ParseDecoratedUserNKey(text)
		if err != nil {
			return nil, remedy.With(fmt.Errorf("nkey file %q: %w", c.nkey, err), "the file holds one line that starts with SU")
		}
		public, err := keys.PublicKey()
		if err != nil {
			return nil, fmt.Errorf("nkey file %q: %w", c.nkey, err)
		}
		o = append(o, nats.Nkey(public, keys.Sign))
	}
	if c.tls || c.tlsFirst {
		o = append(o, nats.Secure(&tls.Config{MinVersion: tls.VersionTLS12}))
	}
	if c.tlsFirst {
		o = append(o, nats.TLSHandshakeFirst())
	}
	if c.tlsCA != "" {
		roots, err := readCAFile(c.tlsCA)
		if err != nil {
			return nil, err
		}
		o = append(o, func(o *nats.Options) error {
			o.Secure, o.RootCAsCB = true, func() (*x509.CertPool, error) { return roots, nil }
			return nil
		})
	}
	if (c.tlsCert == "") != (c.tlsKey == "") {
		return nil, remedy.With(errors.New("a client certificate needs its key"), "give both --tlscert and --tlskey")
	}
	if c.tlsCert != "" {
		cert, err := textfile.LoadKeyPair(c.tlsCert, c.tlsKey)
		if err != nil {
			return nil, fmt.Errorf("client certificate: %w", err)
		}
		o = append(o, func(o *nats.Options) error {
			o.Secure, o.TLSCertCB = true, func() (tls.Certificate, error) { return cert, nil }
			return nil
		})
	}
	return o, nil
}

// readCAFile reads a PEM file of CA certificates.
func readCAFile(file string) (*x509.CertPool, error) {
	pem, err := textfile.ReadKeyMaterial(file)
	if err != nil {
		return nil, fmt.Errorf("certificate authority: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("certificate authority: %q holds no PEM certificate", file)
	}
	return roots, nil
}

// connect connects to the server that the flags specify, with the given client name. The caller must close the
// connection.
func (c *connectFlags) connect(name string, timeout time.Duration, more ...nats.Option) (*nats.Conn, error) {
	o, err := c.options(name, timeout)
	if err != nil {
		return nil, err
	}
	nc, err := nats.Connect(c.server, append(o, more...)...)
	if err != nil {
		return nil, c.addAdvice(err)
	}
	return nc, nil
}

// addAdvice wraps the error of a failed connection attempt, adding advice for the common causes.
func (c *connectFlags) addAdvice(err error) error {
	// A URL parse error quotes the whole URL, including the password, so it is replaced.
	if _, ok := errors.AsType[*url.Error](err); ok {
		err = errors.New("not a valid url: it looks like nats://user:password@host:4222, with the password percent-encoded")
	}
	failed := fmt.Errorf("connect to %q: %w", withoutPassword(c.server), err)
	var dial *net.OpError
	switch {
	case errors.Is(err, nats.ErrNoServers), errors.As(err, &dial):
		return remedy.With(failed, "is a server running there? Name another one with --server, such as --server nats://10.0.0.5:4222")
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired):
		return remedy.With(failed, "give the user's credentials: --user and --password, --token, --creds or --nkey")
	case errors.Is(err, nats.ErrSecureConnRequired):
		return remedy.With(failed, "the server requires TLS: add --tls, and --tlscacert FILE if its certificate is signed by your own authority")
	case errors.Is(err, nats.ErrSecureConnWanted):
		return remedy.With(failed, "the server has no TLS: leave out --tls")
	case errors.Is(err, os.ErrNotExist):
		return remedy.With(failed, "check the path of the file")
	case strings.Contains(err.Error(), "x509:"):
		return remedy.With(failed, unknownAuthorityAdvice)
	}
	return failed
}

// withoutPassword removes the user name and password from each URL in a comma-separated list.
func withoutPassword(urls string) string {
	list := strings.Split(urls, ",")
	for i, u := range list {
		scheme, rest, ok := strings.Cut(u, "://")
		if !ok {
			scheme, rest = "", u
		} else {
			scheme += "://"
		}
		if at := strings.LastIndexByte(rest, '@'); at >= 0 {
			rest = rest[at+1:]
		}
		list[i] = scheme + rest
	}
	return strings.Join(list, ",")
}

// gatherResponses publishes a request and calls handle with the payload of each response. The timeout argument limits
// the wait for the first response, which may be slow. After the first response, gatherResponses returns as soon as
// maxGap passes without another one.
func gatherResponses(nc *nats.Conn, subject string, request []byte, timeout, maxGap time.Duration, handle func(data []byte) error) error {
	inbox := nc.NewInbox()
	sub, err := nc.SubscribeSync(inbox)
	if err != nil {
		return err
	}
	defer sub.Unsubscribe() //nolint:errcheck // the connection ends next
	if err := nc.PublishRequest(subject, inbox, request); err != nil {
		return err
	}
	for limit, responded := timeout, false; ; limit, responded = maxGap, true {
		m, err := sub.NextMsg(limit)
		switch {
		case errors.Is(err, nats.ErrTimeout) && responded:
			return nil
		case errors.Is(err, nats.ErrNoResponders), errors.Is(err, nats.ErrTimeout):
			return remedy.With(fmt.Errorf("no server responds on %q", subject), "is it midge? If so, %s", systemUserAdvice)
		case err != nil:
			return err
		}
		if len(m.Data) == 0 {
			continue
		}
		if err := handle(m.Data); err != nil {
			return err
		}
	}
}
