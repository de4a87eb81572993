package conf

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Validate checks that the options are consistent with each other. Load does not run these checks; the server runs
// them when it is created and on each reload. The error texts match nats-server's. [C-8] [C-22]
func (o *Options) Validate() error {
	for _, check := range []func() error{
		o.checkLimits, o.checkFunctions, o.checkMonitoring, o.checkAccounts, o.checkOperators, o.checkNoAuthUsers, o.checkAuthCallout,
		o.checkCluster, o.checkGateway, o.checkLeafnodes, o.checkMQTT, o.checkJetStream, o.checkWebsocket, o.checkOTLP, o.checkOCSP,
		o.checkMsgTrace, o.checkAlgorithms, o.checkNoSecurityOptionIgnored,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (o *Options) checkLimits() error {
	switch {
	case strings.Contains(o.ServerName, " "):
		return errors.New("server name cannot contain spaces")
	case int64(o.MaxPayload) > o.MaxPending:
		return fmt.Errorf("max_payload (%v) cannot be higher than max_pending (%v)", o.MaxPayload, o.MaxPending)
	case o.LameDuckDuration < MinLameDuckDuration && o.ConfigFile != "":
		return fmt.Errorf("invalid lame_duck_duration of %v, minimum is 30 seconds", o.LameDuckDuration)
	case o.LameDuckGracePeriod >= o.LameDuckDuration:
		return fmt.Errorf("lame duck grace period (%v) should be strictly lower than lame duck duration (%v)", o.LameDuckGracePeriod, o.LameDuckDuration)
	}
	return nil
}

// checkMonitoring validates the monitoring ports, but only if the options come from a configuration file. Options that
// an embedding program has built are checked later, when the server starts, as in nats-server.
func (o *Options) checkMonitoring() error {
	if o.ConfigFile == "" {
		return nil
	}
	return o.CheckMonitoring()
}

// CheckMonitoring returns an error if the HTTPS monitoring port is configured together with the HTTP port, or without
// TLS.
func (o *Options) CheckMonitoring() error {
	if o.HTTPSPort == 0 {
		return nil
	}
	switch {
	case o.HTTPPort != 0:
		return fmt.Errorf("can't specify both HTTP (%v) and HTTPs (%v) ports", o.HTTPPort, o.HTTPSPort)
	case o.TLSConfig == nil:
		return errors.New("TLS cert and key required for HTTPS")
	}
	return nil
}

func (o *Options) checkOTLP() error {
	if o.OTLP == nil {
		return nil
	}
	if err := o.OTLP.Check(); err != nil {
		return fmt.Errorf("otlp: %w", err)
	}
	for _, name := range o.OTLP.Accounts {
		if !o.hasOperators() && name != GlobalAccount && o.account(name) == nil {
			return fmt.Errorf("otlp: there is no account %q", name)
		}
	}
	return nil
}

func (o *Options) checkAccounts() error {
	if problems := CheckImports(o.Accounts); len(problems) > 0 {
		return errors.New(problems[0].String())
	}
	system := o.account(cmp.Or(o.SystemAccount, DefaultSystemAccount))
	systemHasJetStream := !o.NoSystemAccount && system != nil && system.JetStream != nil
	if o.JetStream && systemHasJetStream {
		return errors.New("Not allowed to enable JetStream on the system account")
	}
	switch name := o.SystemAccount; {
	case o.NoSystemAccount, name == "", name == DefaultSystemAccount, o.hasOperators(), o.account(name) != nil:
		return nil
	}
	return ErrNoSystemAccount
}

// ErrNoSystemAccount is the error for a system_account that names no configured account.
var ErrNoSystemAccount = errors.New("error resolving system account: account missing")

// checkOperators returns an error if a full or cache resolver is configured without an operator, or if the options
// conflict with operator mode.
func (o *Options) checkOperators() error {
	hasNATSResolver := o.Resolver != nil && (o.Resolver.Type == "full" || o.Resolver.Type == "cache")
	if hasNATSResolver && !o.hasOperators() {
		return errors.New("Could not start resolver: no operator key found")
	}
	if len(o.Operators)+len(o.TrustedOperators) == 0 {
		return nil
	}
	switch {
	case o.AccountResolver == nil && (o.Resolver == nil || o.Resolver.Type == ""):
		return errors.New("operators require an account resolver to be configured")
	case len(o.Accounts) > 0:
		return errors.New("operators do not allow Accounts to be configured directly")
	case len(o.Users) > 0 || len(o.Nkeys) > 0:
		return errors.New("operators do not allow users to be configured directly")
	case o.AuthCallout != nil:
		return errors.New("operators do not allow authorization callouts to be configured directly")
	case len(o.TrustedKeys) > 0:
		return errors.New("conflicting options for 'TrustedKeys' and 'TrustedOperators'")
	}
	return nil
}

// hasOperators reports whether the server runs in operator mode, in which accounts and users are defined by JWTs.
func (o *Options) hasOperators() bool {
	return len(o.Operators) > 0 || len(o.TrustedOperators) > 0 || len(o.TrustedKeys) > 0
}

func (o *Options) account(name string) *Account {
	for _, a := range o.Accounts {
		if a.Name == name {
			return a
		}
	}
	return nil
}

// hasAccount reports whether the leafnode configuration may refer to the named account. In operator mode every name
// is accepted, because accounts are resolved at run time.
func (o *Options) hasAccount(name string) bool {
	return name == "" || name == GlobalAccount || name == o.SystemAccount || o.hasOperators() || o.account(name) != nil
}

// checkAuthCallout returns an error if allowed_accounts has a name that is no account. The users of the account that
// was meant would skip the callout.
func (o *Options) checkAuthCallout() error {
	if o.AuthCallout == nil {
		return nil
	}
	for _, name := range o.AuthCallout.AllowedAccounts {
		if o.account(name) == nil {
			text := fmt.Sprintf("auth_callout allowed account %q not found in configured accounts", name)
			return &Errors{[]Problem{{Pos: o.positions["authorization.auth_callout.allowed_accounts"], Text: text}}}
		}
	}
	return nil
}

// AdmitsAnonymous reports whether clients without credentials join the global account although users are configured.
// They do if the system account is the only account, all users are its users, and nothing else asks for credentials.
//
func (o *Options) AdmitsAnonymous() bool {
	system := cmp.Or(o.SystemAccount, DefaultSystemAccount)
	isOther := func(a *Account) bool { return a.Name != system }
	return o.hasOnlySystemUsers() && !slices.ContainsFunc(o.Accounts, isOther)
}

// hasOnlySystemUsers reports whether the users of the system account are all that the options say about the credentials
// of clients.
func (o *Options) hasOnlySystemUsers() bool {
	hasSingleLogin := o.Username != "" || o.Authorization != ""
	if o.AuthorizationBlock || hasSingleLogin || o.AuthCallout != nil {
		return false
	}
	if o.NoSystemAccount || len(o.Users)+len(o.Nkeys) == 0 {
		return false
	}
	system := cmp.Or(o.SystemAccount, DefaultSystemAccount)
	isOther := func(a *Account) bool { return a == nil || a.Name != system }
	return !slices.ContainsFunc(o.Users, func(u *User) bool { return isOther(u.Account) }) &&
		!slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return isOther(u.Account) })
}

// checkNoAuthUsers returns an error if the no_auth_user of the client, WebSocket or MQTT listener is not a configured
// user.
func (o *Options) checkNoAuthUsers() error {
	if err := o.checkNoAuthUser(o.NoAuthUser); err != nil {
		return err
	}
	if o.Websocket.Port != 0 {
		if err := o.checkNoAuthUser(o.Websocket.NoAuthUser); err != nil {
			return err
		}
	}
	if o.MQTT.Port != 0 {
		return o.checkNoAuthUser(o.MQTT.NoAuthUser)
	}
	return nil
}

func (o *Options) checkNoAuthUser(user string) error {
	switch {
	case user == "":
		return nil
	case len(o.Operators)+len(o.TrustedOperators) > 0:
		return errors.New("no_auth_user not compatible with Trusted Operator")
	case len(o.Users) == 0 && len(o.Nkeys) == 0:
		return fmt.Errorf("no_auth_user: %q present, but users/nkeys are not defined", user)
	case slices.ContainsFunc(o.Users, func(u *User) bool { return u.Username == user }),
		slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return u.Nkey == user }):
		return nil
	}
	return fmt.Errorf("no_auth_user: %q not present as user or nkey in authorization block or account configuration", user)
}

// reservedCluster cannot be used as a cluster name, because the route protocol sends it as the origin cluster of
// leafnodes that belong to no cluster. [route.md 5]
const reservedCluster = "_"

func (o *Options) checkCluster() error {
	switch {
	case strings.Contains(o.Cluster.Name, " "):
		return errors.New("cluster name cannot contain spaces")
	case o.Cluster.Name == reservedCluster || o.Gateway.Name == reservedCluster:
		return fmt.Errorf("cluster name %q is reserved", reservedCluster)
	case o.Gateway.Name != "" && o.Cluster.Name != "" && o.Gateway.Name != o.Cluster.Name:
		return errors.New("cluster name conflicts between cluster and gateway definitions")
	// Routes without a cluster port are an error only in a configuration file; an embedding program may set them. [E-6]
	case len(o.Routes) > 0 && o.Cluster.Port == 0 && o.ConfigFile != "":
		return errors.New("solicited routes require cluster capabilities, e.g. --cluster")
	}
	return nil
}

func (o *Options) checkGateway() error {
	g := &o.Gateway
	switch {
	case g.Name == "" && g.Port == 0:
		return nil
	case g.Name == "":
		return errors.New("gateway has no name")
	case strings.Contains(g.Name, " "):
		return errors.New("gateway name cannot contain spaces")
	case g.Port == 0:
		return fmt.Errorf("gateway %q has no port specified (select -1 for random port)", g.Name)
	}
	for i, r := range g.Gateways {
		if r.Name == "" {
			return fmt.Errorf("gateway in the list %d has no name", i)
		}
		if len(r.URLs) == 0 {
			return fmt.Errorf("gateway %q has no URL", r.Name)
		}
	}
	return nil
}

// checkLeafnodes validates the leafnode options. In particular, it rejects references to unknown accounts and duplicate
// remotes. [L-33]
func (o *Options) checkLeafnodes() error {
	l := &o.LeafNode
	for _, name := range append([]string{l.Account}, accountNames(l.Users)...) {
		if !o.hasAccount(name) {
			return fmt.Errorf("cannot find local account %q specified in leafnode authorization", name)
		}
	}
	seen := make(map[string]bool)
	for _, r := range l.Remotes {
		urls, err := r.redactedURLs()
		if err != nil {
			return err
		}
		switch {
		case o.hasOperators() && r.LocalAccount == "":
			return errors.New("operator mode requires account nkeys in remotes. Please add an `account` key to each remote " +
				"in your `leafnodes` section, to assign it to an account. Each account value should be a 56 character public key, starting with the letter 'A'")
		case !o.hasAccount(r.LocalAccount):
			return fmt.Errorf("cannot find local account %q specified in leafnode remote", r.LocalAccount)
		case r.Proxy != nil && r.Proxy.URL == nil:
			return fmt.Errorf("the proxy of leafnode remote %q has no url", urls)
		case r.Proxy != nil && r.Proxy.TLSConfig != nil && r.Proxy.URL.Scheme != "https":
			return fmt.Errorf("the proxy of leafnode remote %q has a tls block, which would be ignored: give it an https url", urls)
		}
		key := fmt.Sprintf("%q %q %q %q", urls, r.LocalAccount, r.Credentials, r.Nkey)
		if seen[key] {
			return fmt.Errorf("duplicate remote urls=%q, account=%q", urls, r.LocalAccount)
		}
		seen[key] = true
	}
	hasLeafnodes := l.Port != 0 || len(l.Remotes) > 0
	if hasLeafnodes && o.Gateway.Name != "" && !o.hasSystemAccount() {
		return errors.New("leaf nodes and gateways (both being defined) require a system account to also be configured")
	}
	return nil
}

// hasSystemAccount reports whether a system account is configured explicitly. A server that has both leafnodes and
// gateways needs one.
func (o *Options) hasSystemAccount() bool {
	return !o.NoSystemAccount && ((o.SystemAccount != DefaultSystemAccount && o.SystemAccount != "") || o.account(DefaultSystemAccount) != nil)
}

func accountNames(users []*User) []string {
	names := make([]string, len(users))
	for i, u := range users {
		names[i] = u.AccountName
	}
	return names
}

// redactedURLs returns the remote's URLs with their passwords redacted, for use in error messages. It returns an error
// if the remote mixes WebSocket URLs with other URLs.
func (r *RemoteLeafOpts) redactedURLs() ([]string, error) {
	websockets := 0
	list := make([]string, len(r.URLs))
	for i, u := range r.URLs {
		list[i] = redact.URL(u.String())
		if u.Scheme == "ws" || u.Scheme == "wss" {
			websockets++
		}
	}
	if websockets > 0 && websockets < len(list) {
		return nil, fmt.Errorf("remote leaf node configuration cannot have a mix of websocket and non-websocket urls: %q", list)
	}
	return list, nil
}

func (o *Options) checkJetStream() error {
	if !o.JetStream {
		return nil
	}
	if domain := o.JetStreamDomain; domain != "" {
		api := "$JS." + domain + ".API.>"
		switch {
		case strings.ContainsAny(domain, ".*>"):
			return errors.New("invalid domain name: may not contain ., * or >")
		case !subject.Valid(api):
			return fmt.Errorf("invalid domain name: derived %q is not a valid subject", api)
		}
	}
	if o.Cluster.Port == 0 {
		return nil
	}
	switch {
	case o.ServerName == "":
		return errors.New("jetstream cluster requires `server_name` to be set")
	case len(o.ServerName) > math.MaxUint8: // Raft messages store its length in a byte
		return errors.New("jetstream cluster requires a `server_name` of at most 255 bytes")
	case o.Cluster.Name == "" && o.Gateway.Name == "":
		return errors.New("jetstream cluster requires `cluster.name` to be set")
	}
	return nil
}

func (o *Options) checkWebsocket() error {
	w := &o.Websocket
	switch {
	case w.Port == 0:
		return nil
	case !w.NoTLS && w.TLSConfig == nil:
		return errors.New("websocket requires TLS configuration")
	case w.JWTCookie != "" && !o.hasOperators():
		return fmt.Errorf("trusted operators or trusted keys configuration is required for JWT authentication via cookie %q", w.JWTCookie)
	}
	for _, origin := range w.AllowedOrigins {
		if _, err := url.ParseRequestURI(origin); err != nil {
			return fmt.Errorf("unable to parse allowed origin: %w: write it as in \"https://example.com\"", err)
		}
	}
	return nil
}

// checkMQTT validates the mqtt block.
func (o *Options) checkMQTT() error {
	m, hasUsers := &o.MQTT, len(o.Users)+len(o.Nkeys) > 0
	if m.Port == 0 {
		return nil
	}
	switch {
	case o.ServerName == "" && (o.Cluster.Port != 0 || o.Gateway.Port != 0):
		return errors.New("mqtt requires server name to be explicitly set")
	case m.AckWait < 0:
		return errors.New("ack wait must be a positive value")
	case m.APITimeout < 0:
		return errors.New("JS API timeout must be a positive value")
	case m.MaxSessionExpiry < 0:
		return errors.New("mqtt max_session_expiry must be a positive value")
	case m.InactiveThreshold < 0:
		return errors.New("mqtt consumer_inactive_threshold must be a positive value")
	case m.StreamReplicas > 5:
		return errors.New("mqtt stream_replicas must be at most 5")
	case strings.ContainsAny(m.JSDomain, ".*> \t\r\n"):
		return errors.New("invalid mqtt js_domain: may not contain spaces, ., * or >")
	case m.Username != "" && hasUsers:
		return errors.New("mqtt authentication username not compatible with presence of users/nkeys")
	case m.Token != "" && hasUsers:
		return errors.New("mqtt authentication token not compatible with presence of users/nkeys")
	}
	return nil
}
