package conf

import (
	"cmp"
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

// nonReloadableOptions lists the fields of Options that a reload cannot change. Error messages quote these names.
// [C-19]
var nonReloadableOptions = []string{
	"Port", "Host", "ServerName", "HTTPHost", "HTTPPort", "HTTPSPort", "HTTPBasePath", "UI", "MaxSubs", "MaxSubTokens", "MaxPending",
	"MaxClosedClients", "SystemAccount", "NoSystemAccount", "LameDuckDuration", "LameDuckGracePeriod", "AllowNonTLS",
	"NoHeaderSupport", "WriteTimeout", "LogSizeLimit", "LogMaxFiles", "TrustedKeys", "ProfPort",
	"NoSublistCache", "AlwaysEnableNonce", "DontListen", "JsAccDefaultDomain",
}

// nonReloadableJetStreamOptions lists the fields of Options that a reload cannot change while JetStream is enabled.
var nonReloadableJetStreamOptions = []string{
	"JetStreamDomain", "JetStreamStrict", "JetStreamClusterSize", "JetStreamUniqueTag",
	"JetStreamKey", "JetStreamOldKey", "JetStreamCipher", "JetStreamLifecycle",
	"SyncInterval", "SyncAlways", "JetStreamRequestQueueLimit", "JetStreamInfoQueueLimit", "StreamMaxBufferedMsgs", "StreamMaxBufferedSize",
}

// reloadableBlockFields lists the fields that a reload may change in the nested structs of Options, such as Gateway.
// The other fields of these structs cannot be reloaded.
var reloadableBlockFields = map[string][]string{
	"Gateway": {"TLSConfig", "TLSTimeout", "TLSBlock", "AuthTimeout", "Gateways", "Username", "Password", "OtherUsers"},
	"LeafNode": {"TLSConfig", "TLSTimeout", "TLSBlock", "AuthTimeout", "Compression", "CompressionRTT", "Remotes",
		"Username", "Password", "Nkey", "Account", "ProxyRequired", "Users"},
	"Websocket": {"TLSConfig", "TLSTimeout", "TLSBlock"},
	"MQTT": {"TLSConfig", "TLSTimeout", "TLSBlock", "AckWait", "MaxAckPending", "StreamReplicas", "MemoryStorage", "InactiveThreshold",
		"APITimeout", "RejectQoS2Publish", "DowngradeQoS2Subs", "MaxSessionExpiry"},
}

// secretFields lists the fields whose values are redacted in error messages.
var secretFields = []string{"Password", "Token", "Nkey", "JetStreamKey", "JetStreamOldKey", "Headers"}

// Diff compares the options before and after a reload. It returns the changes, or an error if a running server cannot
// apply one of them. SetDefaults must have been called on both old and next.
func Diff(old, next *Options) (*Changes, error) {
	old, next = old.withImplicitDefaults(), next.withImplicitDefaults()
	before, after := reflect.ValueOf(old).Elem(), reflect.ValueOf(next).Elem()
	if err := checkUnchanged(before, after, nonReloadableOptions); err != nil {
		return nil, err
	}
	if a, b := old.operatorIDs(), next.operatorIDs(); len(old.Operators) != len(next.Operators) || !slices.Equal(a, b) {
		return nil, notReloadableError("TrustedOperators", a, b)
	}
	if err := old.checkNoAuthUserReload(next); err != nil {
		return nil, err
	}
	if err := checkLinksReload(old, next); err != nil {
		return nil, err
	}
	if err := checkResolverReload(old, next); err != nil {
		return nil, err
	}
	// In operator mode, switching JetStream on or off would require applying every account's claims again.
	if old.JetStream != next.JetStream && next.hasOperators() {
		return nil, notReloadableError("JetStream", old.JetStream, next.JetStream)
	}
	if old.JetStream && next.JetStream {
		if err := checkUnchanged(before, after, nonReloadableJetStreamOptions); err != nil {
			return nil, err
		}
		if err := checkStoreReload(old, next); err != nil {
			return nil, err
		}
	}
	return describeChanges(old, next), nil
}

// notReloadableError returns the error for an option that cannot change, with nats-server's text.
func notReloadableError(name string, old, next any) error {
	return fmt.Errorf("config reload not supported for %s: old=%v, new=%v", name, old, next)
}

// checkUnchanged returns an error if any of the named fields differs between the old and the new options.
func checkUnchanged(before, after reflect.Value, names []string) error {
	for _, name := range names {
		a, b := before.FieldByName(name), after.FieldByName(name)
		if sameValue(a, b) {
			continue
		}
		if slices.Contains(secretFields, name) {
			return notReloadableError(name, "[REDACTED]", "[REDACTED]")
		}
		return notReloadableError(name, a, b)
	}
	return nil
}

// checkNoAuthUserReload returns an error if a reload changes no_auth_user. The only change allowed is to remove the
// option together with the user that it names.
func (o *Options) checkNoAuthUserReload(next *Options) error {
	if o.NoAuthUser == next.NoAuthUser || (next.NoAuthUser == "" && !next.hasUser(o.NoAuthUser)) {
		return nil
	}
	return notReloadableError("NoAuthUser", o.NoAuthUser, next.NoAuthUser)
}

func (o *Options) hasUser(name string) bool {
	return slices.ContainsFunc(o.Users, func(u *User) bool { return u.Username == name }) ||
		slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return u.Nkey == name })
}

// operatorIDs returns the public keys of the decoded operators, sorted.
func (o *Options) operatorIDs() (ids []string) {
	for _, c := range o.TrustedOperators {
		ids = append(ids, c.Subject)
	}
	slices.Sort(ids)
	return ids
}

// checkResolverReload returns an error if a reload changes any resolver setting other than the preloaded JWTs. The
// error omits the values, because a resolver URL may contain a password.
func checkResolverReload(old, next *Options) error {
	if old.Resolver == nil || next.Resolver == nil || !next.hasOperators() {
		return nil
	}
	for _, name := range changedFields(reflect.ValueOf(*old.Resolver), reflect.ValueOf(*next.Resolver)) {
		if name != "Preload" {
			return fmt.Errorf("config reload not supported for Resolver: %s has changed", name)
		}
	}
	return nil
}

// checkLinksReload returns an error if a reload makes an unsupported change to the cluster, gateway, leafnodes,
// websocket or mqtt block, or if it adds or removes the account resolver.
func checkLinksReload(old, next *Options) error {
	a, b := &old.Cluster, &next.Cluster
	switch {
	case a.Host != b.Host:
		return notReloadableError("cluster host", a.Host, b.Host)
	case a.Port != b.Port:
		return notReloadableError("cluster port", a.Port, b.Port)
	case a.Name != b.Name:
		return notReloadableError("cluster name", a.Name, b.Name)
	case (old.Resolver == nil) != (next.Resolver == nil):
		return errors.New("config reload does not support moving to or from an account resolver")
	}
	for _, name := range []string{"Gateway", "LeafNode", "Websocket", "MQTT"} {
		if err := checkBlockReload(name, reflect.ValueOf(old).Elem(), reflect.ValueOf(next).Elem()); err != nil {
			return err
		}
	}
	return nil
}

// checkBlockReload returns an error if a reload changes a field of the named block that is not reloadable. The error
// shows only the fields that differ, whereas nats-server prints the whole block, including its passwords.
func checkBlockReload(name string, before, after reflect.Value) error {
	a, b := before.FieldByName(name), after.FieldByName(name)
	fields := changedFields(a, b)
	if name == "Gateway" && slices.Contains(fields, "Gateways") && !sameGateways(a, b) {
		return notReloadableError(name, describeGateways(a), describeGateways(b))
	}
	fields = slices.DeleteFunc(fields, func(f string) bool { return slices.Contains(reloadableBlockFields[name], f) })
	if len(fields) == 0 {
		return nil
	}
	return notReloadableError(name, describeFields(a, fields), describeFields(b, fields))
}

// describeFields returns the named fields of a struct as text, without secrets.
func describeFields(v reflect.Value, fields []string) string {
	parts := make([]string, len(fields))
	for i, name := range fields {
		f := v.FieldByName(name)
		switch {
		case slices.Contains(secretFields, name):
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

// checkStoreReload returns an error if a reload changes the JetStream store directory or lowers the memory or file
// storage limit.
func checkStoreReload(old, next *Options) error {
	if old.StoreDir != next.StoreDir {
		return errors.New("config reload not supported for jetstream storage directory")
	}
	return cmp.Or(checkSizeReload(old.JetStreamMaxMemory, next.JetStreamMaxMemory, old.HasNoMemoryStore(), next.HasNoMemoryStore()),
		checkSizeReload(old.JetStreamMaxStore, next.JetStreamMaxStore, old.HasNoFileStore(), next.HasNoFileStore()))
}

// checkSizeReload returns an error if a reload may lower a storage limit. Adding or removing one may, because the
// default depends on the machine. Any change raises a size of none.
func checkSizeReload(old, next int64, wasNone, isNone bool) error {
	if wasNone {
		return nil
	}
	switch {
	case (old == 0) != (next == 0 && !isNone):
		return errors.New("config reload not supported for jetstream dynamic max memory and store")
	case next < old, isNone:
		return errors.New("config reload not supported for decreasing jetstream max memory and store")
	}
	return nil
}
