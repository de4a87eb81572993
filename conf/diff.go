package conf

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
)

// Changes holds the log lines that describe what a reload changed. [C-20]
type Changes struct{ Lines []string }

// fixed lists the fields of Options that a reload cannot change. Error messages use the same names. [C-19]
var fixed = []string{
	"Port", "Host", "ServerName", "HTTPHost", "HTTPPort", "HTTPSPort", "HTTPBasePath", "UI", "MaxSubs", "MaxSubTokens", "MaxPending",
	"MaxClosedClients", "SystemAccount", "NoSystemAccount", "LameDuckDuration", "LameDuckGracePeriod", "AllowNonTLS",
	"NoHeaderSupport", "WriteTimeout", "LogSizeLimit", "LogMaxFiles", "Operators", "TrustedOperators", "TrustedKeys", "FeatureFlags", "ProfPort",
	"NoSublistCache", "AlwaysEnableNonce", "DontListen", "JsAccDefaultDomain",
}

// fixedStreams lists the fields of Options that a reload cannot change while JetStream is enabled.
var fixedStreams = []string{
	"JetStreamDomain", "JetStreamStrict", "JetStreamLimits", "JetStreamClusterSize", "JetStreamUniqueTag", "JetStreamKey", "JetStreamOldKey", "JetStreamCipher", "JetStreamLifecycle",
	"SyncInterval", "SyncAlways", "JetStreamRequestQueueLimit", "JetStreamInfoQueueLimit", "StreamMaxBufferedMsgs", "StreamMaxBufferedSize",
}

// fixedBlocks lists, for each of these configuration blocks, the only fields that a reload may change.
var fixedBlocks = map[string][]string{
	"Gateway": {"TLSConfig", "TLSTimeout", "TLSBlock", "AuthTimeout", "Gateways", "Username", "Password", "OtherUsers"},
	"LeafNode": {"TLSConfig", "TLSTimeout", "TLSBlock", "AuthTimeout", "Compression", "CompressionRTT", "Remotes",
		"Username", "Password", "Nkey", "Account", "ProxyRequired", "Users"},
	"Websocket": {"TLSConfig", "TLSTimeout", "TLSBlock"},
	"MQTT": {"TLSConfig", "TLSTimeout", "TLSBlock", "AckWait", "MaxAckPending", "StreamReplicas", "MemoryStorage", "InactiveThreshold",
		"APITimeout", "RejectQoS2Publish", "DowngradeQoS2Subs"},
}

// secrets lists the fields whose values are redacted in error messages.
var secrets = []string{"Password", "Token", "Nkey", "JetStreamKey", "JetStreamOldKey", "Headers"}

// Diff compares the options before and after a reload. It returns the changes, or an error if a running server cannot
// apply one of them. SetDefaults must have been called on both old and next.
func Diff(old, next *Options) (*Changes, error) {
	was, is := reflect.ValueOf(old).Elem(), reflect.ValueOf(next).Elem()
	if err := refuseChange(was, is, fixed); err != nil {
		return nil, err
	}
	if err := old.keepNoAuthUser(next); err != nil {
		return nil, err
	}
	if err := keepLinks(old, next); err != nil {
		return nil, err
	}
	if err := keepResolver(old, next); err != nil {
		return nil, err
	}
	// In operator mode, switching JetStream on or off would require applying every account's claims again.
	if old.JetStream != next.JetStream && next.hasOperators() {
		return nil, refusal("JetStream", old.JetStream, next.JetStream)
	}
	if old.JetStream && next.JetStream {
		if err := refuseChange(was, is, fixedStreams); err != nil {
			return nil, err
		}
		if err := keepStore(old, next); err != nil {
			return nil, err
		}
	}
	return changes(old, next), nil
}

// refusal returns the error for an option that cannot change, with nats-server's text.
func refusal(name string, old, next any) error {
	return fmt.Errorf("config reload not supported for %s: old=%v, new=%v", name, old, next)
}

// refuseChange returns an error if any of the named fields differs between the old and the new options.
func refuseChange(was, is reflect.Value, names []string) error {
	for _, name := range names {
		a, b := was.FieldByName(name), is.FieldByName(name)
		switch {
		case same(a, b):
		case slices.Contains(secrets, name):
			return refusal(name, "[REDACTED]", "[REDACTED]")
		default:
			return refusal(name, a, b)
		}
	}
	return nil
}

// keepNoAuthUser returns an error if a reload changes no_auth_user. The only change allowed is to remove the option
// together with the user that it names.
func (o *Options) keepNoAuthUser(next *Options) error {
	if o.NoAuthUser == next.NoAuthUser || next.NoAuthUser == "" && !next.hasUser(o.NoAuthUser) {
		return nil
	}
	return refusal("NoAuthUser", o.NoAuthUser, next.NoAuthUser)
}

func (o *Options) hasUser(name string) bool {
	return slices.ContainsFunc(o.Users, func(u *User) bool { return u.Username == name }) ||
		slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return u.Nkey == name })
}

// keepResolver returns an error if a reload changes any resolver setting other than the preloaded JWTs. The error
// omits the values, because a resolver URL may contain a password.
func keepResolver(old, next *Options) error {
	if old.Resolver == nil || next.Resolver == nil || !next.hasOperators() {
		return nil
	}
	for _, name := range changed(reflect.ValueOf(*old.Resolver), reflect.ValueOf(*next.Resolver)) {
		if name != "Preload" {
			return fmt.Errorf("config reload not supported for Resolver: %s has changed", name)
		}
	}
	return nil
}

// keepLinks returns an error if a reload makes an unsupported change to the cluster, gateway, leafnodes, websocket or
// mqtt block, or if it adds or removes the account resolver.
func keepLinks(old, next *Options) error {
	a, b := &old.Cluster, &next.Cluster
	switch {
	case a.Host != b.Host:
		return refusal("cluster host", a.Host, b.Host)
	case a.Port != b.Port:
		return refusal("cluster port", a.Port, b.Port)
	case a.Name != b.Name:
		return refusal("cluster name", a.Name, b.Name)
	case (old.Resolver == nil) != (next.Resolver == nil):
		return errors.New("config reload does not support moving to or from an account resolver")
	}
	for _, name := range []string{"Gateway", "LeafNode", "Websocket", "MQTT"} {
		if err := keepBlock(name, reflect.ValueOf(old).Elem(), reflect.ValueOf(next).Elem()); err != nil {
			return err
		}
	}
	return nil
}

// keepBlock returns an error if a reload changes a field of the named block that is not reloadable. The error shows
// only the fields that differ, whereas nats-server prints the whole block, including its passwords.
func keepBlock(name string, was, is reflect.Value) error {
	a, b := was.FieldByName(name), is.FieldByName(name)
	fields := changed(a, b)
	if name == "Gateway" && slices.Contains(fields, "Gateways") && !sameGateways(a, b) {
		return refusal(name, describeGateways(a), describeGateways(b))
	}
	fields = slices.DeleteFunc(fields, func(f string) bool { return slices.Contains(fixedBlocks[name], f) })
	if len(fields) == 0 {
		return nil
	}
	return refusal(name, describeFields(a, fields), describeFields(b, fields))
}

// describeFields returns the named fields of a struct as text, without secrets.
func describeFields(v reflect.Value, fields []string) string {
	parts := make([]string, len(fields))
	for i, name := range fields {
		f := v.FieldByName(name)
		switch {
		case slices.Contains(secrets, name):
			parts[i] = name + ":[REDACTED]"
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Pointer:
			// Show only the length: the slice may be a list of users, which contain passwords.
			parts[i] = fmt.Sprintf("%s:%d", name, f.Len())
		default:
			parts[i] = fmt.Sprintf("%s:%v", name, f)
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// describeGateways returns the names and URLs of the remote gateways in v, a GatewayOpts, as text without passwords.
func describeGateways(v reflect.Value) string {
	var list []string
	for _, g := range v.FieldByName("Gateways").Interface().([]*RemoteGatewayOpts) {
		urls := make([]string, len(g.URLs))
		for i, u := range g.URLs {
			urls[i] = redact.URL(u.String())
		}
		list = append(list, fmt.Sprintf("%s:%v", g.Name, urls))
	}
	return fmt.Sprintf("{Gateways:%v}", list)
}

// sameGateways reports whether two GatewayOpts list the same remote gateways, ignoring TLS settings and credentials.
func sameGateways(a, b reflect.Value) bool {
	x, y := a.FieldByName("Gateways").Interface().([]*RemoteGatewayOpts), b.FieldByName("Gateways").Interface().([]*RemoteGatewayOpts)
	return slices.EqualFunc(x, y, func(x, y *RemoteGatewayOpts) bool {
		return x.Name == y.Name && slices.EqualFunc(x.URLs, y.URLs, sameAddress)
	})
}

// sameAddress reports whether two URLs are the same except for their credentials.
func sameAddress(a, b *url.URL) bool {
	x, y := *a, *b
	x.User, y.User = nil, nil
	return sameURL(&x, &y)
}

// keepStore returns an error if a reload changes the JetStream store directory or lowers the memory or file storage
// limit. A limit that is not configured is computed at startup, so a reload cannot add or remove a limit either.
func keepStore(old, next *Options) error {
	const not = "config reload not supported for "
	switch {
	case old.StoreDir != next.StoreDir:
		return errors.New(not + "jetstream storage directory")
	case (old.JetStreamMaxMemory == 0) != (next.JetStreamMaxMemory == 0), (old.JetStreamMaxStore == 0) != (next.JetStreamMaxStore == 0):
		return errors.New(not + "jetstream dynamic max memory and store")
	case next.JetStreamMaxMemory < old.JetStreamMaxMemory, next.JetStreamMaxStore < old.JetStreamMaxStore:
		return errors.New(not + "decreasing jetstream max memory and store")
	}
	return nil
}
