package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/monitor/broadcast"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// connectFlags are the flags that configure a command's client connection to a NATS server. They have the same names as
// in the nats CLI. A flag overrides an environment variable, and both override a saved nats CLI context.
type connectFlags struct {
	server, user, password, token string
	creds, nkey                   string // file names
	jwt, seed                     string // the values themselves, or file names
	tls, tlsFirst                 bool   // tls requires TLS; tlsFirst does the handshake before INFO
	tlsCert, tlsKey, tlsCA        string // file names
	inboxPrefix                   string
	context                       string // name or path of a context of the nats command
	noContext                     bool

	// Set by register.
	flags  *pflag.FlagSet
	getenv func(string) string

	// Set by connect.
	loaded     *natsContext    // nil if no context is used
	claims     *jwt.UserClaims // nil unless the user has a JWT
	jwtAccount string          // the account's public key, if the user has a JWT
	jwtUser    string          // the user's public key, if the user has a JWT
	publicKey  string          // the user's public key, if the user has a seed
}

// register adds the connection flags to a command. Their defaults come from environment variables. Some of these
// variables, such as MIDGE_USER, are the same ones that configure the server, so that a command run inside the server's
// container needs no flags.
func (c *connectFlags) register(flags *pflag.FlagSet, getenv func(string) string) {
	c.flags, c.getenv = flags, getenv
	text := func(v *string, name, letter, help string, variables ...string) {
		flags.StringVarP(v, name, letter, "", help+" ($"+strings.Join(variables, ", $")+")")
		for _, variable := range variables {
			*v = cmp.Or(*v, getenv(variable)) // not as the flag's default, because help must not show secrets
		}
	}
	text(&c.server, "server", "s", "NATS server `url`, several with commas (default "+nats.DefaultURL+")", "MIDGE_SERVER", "NATS_URL")
	text(&c.user, "user", "", "user `name`, or a token", "MIDGE_USER", "NATS_USER")
	text(&c.password, "password", "", "`password` of the user", "MIDGE_PASS", "NATS_PASSWORD")
	text(&c.token, "token", "", "authorization `token`", "MIDGE_AUTH", "NATS_TOKEN")
	text(&c.creds, "creds", "", "credentials `file` of the user", "MIDGE_CREDS", "NATS_CREDS")
	text(&c.nkey, "nkey", "", "`file` with the nkey seed of the user", "MIDGE_NKEY", "NATS_NKEY")
	text(&c.jwt, "jwt", "", "the user's JWT, or a `file` with it", "NATS_JWT")
	text(&c.seed, "seed", "", "the user's seed, or a `file` with it", "NATS_SEED")
	text(&c.tlsCert, "tlscert", "", "client certificate `file`", "NATS_CERT")
	text(&c.tlsKey, "tlskey", "", "private key `file` of the client certificate", "NATS_KEY")
	flags.StringVar(&c.tlsCA, "tlsca", "", "the same as --tlscacert `file`")
	text(&c.tlsCA, "tlscacert", "", "`file` of the authority that signed the server's certificate", "NATS_CA")
	text(&c.context, "context", "", "`name` or file of a context of the nats command (default the selected one)", "NATS_CONTEXT")
	flags.BoolVar(&c.noContext, "no-context", false, "use no context")
	flags.BoolVar(&c.tls, "tls", false, "require TLS")
	flags.BoolVar(&c.tlsFirst, "tlsfirst", false, "do the TLS handshake before INFO")
	flags.StringVar(&c.inboxPrefix, "inbox-prefix", "", "`subject` below which responses and traces are received (default _INBOX)")
}

// applyTimeoutFromEnv makes NATS_TIMEOUT the default of --timeout, for a command that has the connection flags.
func (p *program) applyTimeoutFromEnv(c *cobra.Command) error {
	value, f := p.getenv("NATS_TIMEOUT"), c.Flags().Lookup("timeout")
	hasConnectionFlags := f != nil && c.Flags().Lookup("context") != nil
	if value == "" || !hasConnectionFlags || f.Changed {
		return nil
	}
	if err := f.Value.Set(value); err != nil {
		return remedy.With(fmt.Errorf("NATS_TIMEOUT: %q is not a duration", value), "write it with a unit, such as 5s")
	}
	return nil
}

// checkDurationFlags rejects negative durations and a zero --timeout, for a command that has the connection flags. It
// skips midge trace export, which checks its own flags and has a different exit status for bad ones.
func checkDurationFlags(c *cobra.Command) (err error) {
	flags := c.Flags()
	if flags.Lookup("context") == nil || c.Name() == "export" {
		return nil
	}
	flags.VisitAll(func(f *pflag.Flag) {
		d, typeErr := flags.GetDuration(f.Name)
		if typeErr != nil {
			return
		}
		switch {
		case d <= 0 && f.Name == "timeout":
			err = remedy.With(fmt.Errorf("--timeout must be positive, got %v", d), "set --timeout or NATS_TIMEOUT to a time such as 5s")
		case d < 0:
			err = fmt.Errorf("--%s must not be negative, got %v", f.Name, d)
		}
	})
	return err
}

// mergeSettingSources fills in unset settings from the nats CLI context. If credentials were given as flags, it first
// discards keys that came from environment variables, because the server would use those keys instead. The exception is
// a credentials file combined with a password or token: an auth callout in operator mode needs both.
func (c *connectFlags) mergeSettingSources() error {
	if c.loaded != nil {
		return nil
	}
	if c.flags != nil && slices.ContainsFunc([]string{"user", "token", "creds", "nkey", "jwt"}, c.flags.Changed) {
		if !c.flags.Changed("nkey") && !c.flags.Changed("jwt") {
			c.nkey = ""
		}
		if !c.flags.Changed("creds") && (c.flags.Changed("nkey") || c.flags.Changed("jwt")) {
			c.creds = ""
		}
	}
	return c.applyContext()
}

// systemUserAdvice explains how to connect as a user of the system account, in the way that nc's server expects.
func systemUserAdvice(nc *nats.Conn) string {
	if nc.Opts.UserJWT != nil {
		return `connect as a user of the system account, with --creds FILE.
That is the account that the operator JWT or system_account names. If it is SYS and has the user sys:
  nsc generate creds --account SYS --name sys >sys.creds`
	}
	return "connect as a user of the system account, with --user and --password.\n" + addSystemUserAdvice(nc)
}

// addSystemUserAdvice shows the lines that give the system account a user in the configuration of nc's server.
func addSystemUserAdvice(nc *nats.Conn) string {
	const advice = `The system account is the one that system_account names in the configuration, or $SYS if there is no such option.
If it has no user, write in the accounts block, with the account's name for NAME:
  NAME { users: [ { user: admin, password: "a secret" } ] }`
	if nc.AuthRequired() {
		return advice + `
If there is no accounts block, add this line and reload:
  accounts { $SYS { users: [ { user: admin, password: "a secret" } ] } }
If the authorization block has a single user and password, first rewrite it as a list; clients keep their credentials:
  authorization { users: [ { user: USER, password: PASSWORD } ] }
If it has a token, replace that with such a list; clients must then connect with the user and password.
If the server has its user or token from flags, write such a list instead, and restart it without those flags.`
	}
	return advice + `
If there is no accounts block, add this line and reload; other clients still need no credentials:
  accounts { $SYS { users: [ { user: admin, password: "a secret" } ] } }
If the server has no configuration file, put the line in one, and restart the server with -c FILE.
With midge dev or --dev and no authentication, watches and explain need no user on the loopback address.`
}

// isAdmittedAsLoopbackUser reports whether the server admits a client with this name and without credentials to its
// system account, as a development server does. Such a server has no users, so all its publishers are in the global
// account. It returns an error if it cannot connect. [D-27]
func (c *connectFlags) isAdmittedAsLoopbackUser(name string, timeout time.Duration) (bool, error) {
	nc, err := c.connect(name, timeout)
	if err != nil {
		return false, err
	}
	defer nc.Close()
	hasCredentials := c.userName() != "" || c.token != "" || c.tlsCert != ""
	return nc.IsSystemAccount() && !nc.AuthRequired() && !hasCredentials, nil
}

// errConnectionLost returns the error for a connection that the command did not close itself.
func errConnectionLost(nc *nats.Conn) error {
	return fmt.Errorf("the connection to the server was lost: %w", cmp.Or(nc.LastError(), nats.ErrConnectionClosed))
}

// unknownAuthorityAdvice explains how to trust a server's certificate.
const unknownAuthorityAdvice = "give the authority that signed the server's certificate: --tlscacert FILE"

// dialer is nil, except in the tests that run the commands on a simulated network.
var dialer nats.CustomDialer

// reconnectForever is the option of a command that outlasts its server.
func reconnectForever(o *nats.Options) error {
	o.AllowReconnect, o.MaxReconnect = true, -1
	return nil
}

// options returns the nats.go connection options for the flags. It never prompts for a password, because the commands
// may run in scripts.
func (c *connectFlags) options(name string, timeout time.Duration) ([]nats.Option, error) {
	o, err := c.userOptions()
	if err != nil {
		return nil, err
	}
	o = append(o, nats.Name(name), nats.Timeout(timeout), nats.NoReconnect(), nats.SetCustomDialer(dialer))
	if c.inboxPrefix != "" {
		if !subject.ValidLiteral(c.inboxPrefix) {
			return nil, remedy.With(fmt.Errorf("%q is not a subject to publish to", c.inboxPrefix), "an inbox prefix looks like _INBOX.alice")
		}
		o = append(o, nats.CustomInboxPrefix(c.inboxPrefix))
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
	if err := c.mergeSettingSources(); err != nil {
		return nil, err
	}
	c.server = cmp.Or(c.server, nats.DefaultURL)
	o, err := c.options(name, timeout)
	if err != nil {
		return nil, err
	}
	var certRequested atomic.Bool
	o = append(o, c.detectCertificateRequest(&certRequested))
	nc, err := nats.Connect(c.server, append(o, more...)...)
	hasOnlyUser := c.user != "" && c.password == "" && c.token == ""
	if errors.Is(err, nats.ErrAuthorization) && c.flags != nil && hasOnlyUser {
		// Retry with the user name as a token, because the nats CLI accepts a token in --user.
		c.user, c.token = "", c.user
		nc, err = nats.Connect(c.server, slices.Concat(o, more, []nats.Option{nats.UserInfo("", ""), nats.Token(c.token)})...)
	}
	if err != nil {
		return nil, c.addAdvice(err, certRequested.Load())
	}
	// After its first PONG, a server sends another INFO with the user's payload limit and account. A second round trip
	// ensures that nats.go has read it.
	if err := nc.FlushTimeout(cmp.Or(timeout, nats.DefaultTimeout)); err != nil {
		err = cmp.Or(nc.LastError(), err)
		nc.Close()
		return nil, c.addAdvice(err, false)
	}
	return nc, nil
}

// addAdvice wraps the error of a failed connection attempt, adding advice for the common causes. certRequested reports
// whether the server asked for a client certificate.
func (c *connectFlags) addAdvice(err error, certRequested bool) error {
	// A URL parse error quotes the whole URL, including the password, so it is replaced.
	if _, ok := errors.AsType[*url.Error](err); ok {
		err = errors.New("not a valid url: it looks like nats://user:password@host:4222, with the password percent-encoded")
	}
	failed := fmt.Errorf("connect to %q: %w", withoutPassword(c.server), err)
	if c.loaded != nil {
		failed = remedy.With(failed, "context %q is in use; choose another with --context, or none with --no-context", c.context)
	}
	var dial *net.OpError
	refusal := c.adviseOnRefusal(err, time.Now())
	switch {
	case certRequested && isTransportError(err) && c.tlsCert == "":
		return remedy.With(failed, "the server requires a client certificate: add --tlscert FILE and --tlskey FILE")
	case certRequested && isTransportError(err):
		return remedy.With(failed, "the server did not accept the client certificate %q; the server's log says why", c.tlsCert)
	case certRequested && errors.Is(err, nats.ErrAuthorization):
		return remedy.With(failed, "%s;\nif the server has verify_and_map, the certificate in --tlscert must name one of its users", refusal)
	case errors.Is(err, io.EOF), errors.As(err, &dial) && (dial.Op == "write" || (dial.Op == "read" && !dial.Timeout())): // the server's error was lost
		return remedy.With(failed, "the connection was closed at once. If the server is full, close some connections or raise its max_connections;\n"+
			"otherwise check that this is the port for clients")
	case errors.Is(err, nats.ErrNoServers), errors.As(err, &dial):
		return remedy.With(failed, "is a server running there? Name another one with --server, such as --server nats://10.0.0.5:4222")
	case refusal != "":
		return remedy.With(failed, "%s", refusal)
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
	r := broadcast.Request{Subject: subject, Body: request, Wait: broadcast.UntilSilence(timeout, maxGap)}
	for data, err := range r.Gather(nc) {
		if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, nats.ErrTimeout) {
			return remedy.With(fmt.Errorf("no server responds on %q", subject), "is it midge? If so, %s", systemUserAdvice(nc))
		}
		if err == nil && len(data) > 0 {
			err = handle(data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
