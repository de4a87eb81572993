package conf

import (
	"crypto/tls"
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"
)

type verdict string

const (
	isRefused verdict = "refused"
	isWarned  verdict = "warned about"
	isNoted   verdict = "noted"
	isSilent  verdict = "accepted"
)

// verdictOf reports whether the options are refused, warned about, noted or accepted, and returns the problem that says
// so. The err argument is the error from parsing them.
func verdictOf(t *testing.T, o *Options, err error) (verdict, Problem) {
	t.Helper()
	if err == nil {
		o.SetDefaults()
		err = o.Validate()
	}
	if list, ok := errors.AsType[*Errors](err); ok {
		return isRefused, list.Problems[0]
	}
	switch {
	case err != nil:
		t.Fatalf("refused without a place: %v", err)
	case len(o.Unused()) > 0:
		return isWarned, o.Unused()[0]
	case len(o.Notes) > 0:
		return isNoted, o.Notes[0]
	}
	return isSilent, Problem{}
}

// verdicts lists every configuration file option that midge does not apply. An "@" precedes the option under test. The
// test replaces it with a newline, so that the option is on line 2.
var verdicts = []struct {
	config string
	want   verdict
}{
	{`jetstream { @tpm { keys_file: k, encryption_password: p } }`, isRefused},
	{`jetstream { @tpm {} }`, isSilent},
	{`jetstream { @key: "" }`, isRefused},
	{`jetstream { @cipher: aes }`, isWarned},
	{`jetstream { key: k, @cipher: aes }`, isSilent},
	{`jetstream { @prev_key: old }`, isWarned},
	{`jetstream { key: k, @prev_key: old }`, isSilent},
	{`jetstream { @extension_hint: will_extend }`, isRefused},
	{`jetstream { @extension_hint: no_extend }`, isNoted},
	{`jetstream { @no_extend: true }`, isNoted},
	{`jetstream { @extension_hint: WILL_EXTEND }`, isRefused},
	{`jetstream { @will_extend: true }`, isNoted},
	{`jetstream { @max_outstanding_catchup: 1M }`, isNoted},
	{`jetstream { @meta_compact: 5 }`, isNoted},
	{`jetstream { @meta_compact_size: 5 }`, isNoted},
	{`jetstream { @meta_compact_sync: true }`, isNoted},
	{`jetstream { @max_concurrent_io: 5 }`, isNoted},
	{`accounts { A { jetstream { @cluster_traffic: owner } } }`, isNoted},
	{`@disable_sublist_cache: true`, isNoted},
	{`feature_flags { @js_api_reply_v2: true }`, isNoted},
	{`feature_flags { @js_ack_fc_v2: true }`, isSilent},
	{`@mqtt { port: 1883 }`, isWarned},

	{`tls { @cert_store: WindowsCurrentUser }`, isRefused},
	{`tls { @cert_match: example.com }`, isRefused},
	{`tls { @cert_match_by: Subject }`, isRefused},
	{`tls { @ca_certs_match: [root] }`, isRefused},
	{`tls { @cert_match_skip_invalid: true }`, isRefused},
	{`tls { @cert_match_skip_invalid: false }`, isSilent},
	{`leafnodes { remotes: [{ url: "tls://hub", tls { @cert_store: WindowsCurrentUser } }] }`, isRefused},
	{`resolver_tls { @cert_store: WindowsCurrentUser }`, isRefused},
	{`tls { @allow_insecure_cipher_suites: true }`, isNoted},
	{`tls { allow_insecure_cipher_suites: true, @cipher_suites: [TLS_RSA_WITH_AES_128_CBC_SHA] }`, isRefused},
	{`tls { @verify_and_map: true }`, isWarned},
	{`authorization { users: [{ user: u }] }, tls { @verify_and_map: true }`, isSilent},
	{`cluster { port: -1, tls { @verify_and_map: true } }`, isRefused},
	{`cluster { port: -1, tls { @verify_and_map: false } }`, isSilent},
	{`gateway { name: g, port: -1, tls { @verify_and_map: true } }`, isRefused},
	{`leaf { port: -1, tls { @verify_and_map: true } }`, isWarned},
	{`leaf { port: -1, authorization { users: [{ user: u }] }, tls { @verify_and_map: true } }`, isSilent},
	{`tls { @connection_rate_limit: 5 }`, isSilent},
	{`cluster { port: -1, tls { @connection_rate_limit: 5 } }`, isRefused},
	{`gateway { name: g, port: -1, tls { @connection_rate_limit: 5 } }`, isRefused},
	{`leafnodes { port: -1, tls { @connection_rate_limit: 5 } }`, isRefused},
	{`ws { port: -1, tls { @connection_rate_limit: 5 } }`, isRefused},
	{`cluster { port: -1, tls { @handshake_first: true } }`, isWarned},
	{`gateway { name: g, port: -1, tls { @handshake_first: true } }`, isWarned},

	{`cluster { port: -1, @write_timeout: close }`, isNoted},
	{`gateway { name: g, port: -1, @write_timeout: close }`, isNoted},
	{`leafnodes { port: -1, @write_timeout: close }`, isNoted},
	{`leafnodes { remotes: [{ url: "nats://hub", @jetstream_cluster_migrate: true }] }`, isRefused},
	{`leafnodes { remotes: [{ url: "nats://hub", @js_cluster_migrate { leader_migrate_delay: 1s } }] }`, isRefused},
	{`leafnodes { remotes: [{ url: "nats://hub", @jetstream_cluster_migrate: false }] }`, isSilent},

	{`authorization { @password: p }`, isRefused},
	{`cluster { port: -1, authorization { @password: p } }`, isRefused},
	{`gateway { name: g, port: -1, authorization { @password: p } }`, isRefused},
	{`leafnodes { port: -1, authorization { @password: p } }`, isRefused},
	{`websocket { port: -1, no_tls: true, authorization { @password: p } }`, isRefused},
	{`authorization { user: u, password: p, @default_permissions { publish: a } }`, isRefused},
	{`accounts { A { users: [{ user: u }] } }, authorization { @default_permissions { publish: a } }`, isRefused},
	{`authorization { users: [{ user: u }], @default_permissions { publish: a } }`, isSilent},
	{`authorization { @proxy_required: true }`, isRefused},
	{`authorization { users: [{ user: u }], @proxy_required: true }`, isRefused},
	{`authorization { token: t, @proxy_required: true }`, isSilent},
	{`authorization { auth_callout { issuer: ACCOUNT, auth_users: [u] } }, accounts { @A { default_permissions { publish: a } } }`, isRefused},
	{`authorization { @proxy_required: false }`, isSilent},
	{`leafnodes { port: -1, authorization { @proxy_required: true } }`, isRefused},
	{`leafnodes { port: -1, authorization { users: [{ user: u }], @account: "$G" } }`, isWarned},
	{`leafnodes { port: -1, authorization { user: u, @nkey: USER } }`, isWarned},
	{`leafnodes { port: -1, authorization { nkey: USER, @users: [{ user: u }] } }`, isWarned},
	{`authorization { users: [{ user: u }] }, websocket { port: -1, no_tls: true, authorization { @user: w } }`, isRefused},
	{`authorization { users: [{ user: u }] }, websocket { port: -1, no_tls: true, authorization { @token: w } }`, isRefused},
	{`websocket { port: -1, no_tls: true, authorization { user: w, @token: w } }`, isWarned},

	{`proxy_protocol { @trusted: [] }`, isRefused},
	{`@proxy_protocol {}`, isRefused},
	{`@resolver: MEMORY`, isWarned},
	{`@resolver_pinned_accounts: [ACCOUNT]`, isRefused},
	{`trusted_keys: OPERATOR, authorization { @auth_callout { issuer: ACCOUNT, auth_users: [u] } }`, isRefused},
	{`trusted_keys: OPERATOR, authorization { @user: u }`, isWarned},
	{`trusted_keys: OPERATOR, authorization { @token: t }`, isWarned},
	{`trusted_keys: OPERATOR, websocket { port: -1, no_tls: true, authorization { @token: t } }`, isWarned},
	{`leafnodes { port: -1, authorization { users: [{ user: u }], @proxy_required: true } }`, isSilent},
	{`cluster { port: -1, authorization { user: u }, tls { @verify_and_map: true } }`, isSilent},
	{`trusted_keys: OPERATOR, authorization { @users: [{ user: u }] }`, isWarned},
}

// An option that midge does not apply is reported by its name and its line. [C-9]
func TestVerdicts(t *testing.T) {
	public := func(create func() (nkeys.KeyPair, error)) string {
		pair, _ := create()
		key, _ := pair.PublicKey()
		return key
	}
	fill := strings.NewReplacer("@", "\n", "USER", public(nkeys.CreateUser), "ACCOUNT", public(nkeys.CreateAccount), "OPERATOR", public(nkeys.CreateOperator))
	for _, c := range verdicts {
		t.Run(c.config, func(t *testing.T) {
			_, rest, _ := strings.Cut(c.config, "@")
			name := rest[:strings.IndexAny(rest, ": ")]
			o, _, err := Parse(fill.Replace(c.config), "t.conf")
			got, p := verdictOf(t, o, err)
			if got != c.want {
				t.Fatalf("%s, want %s: %v", got, c.want, p)
			}
			if got != isSilent && (p.Pos.File != "t.conf" || p.Pos.Line != 2 || !strings.Contains(p.Text, name+`"`)) {
				t.Errorf("%q does not name %q in line 2", p, name)
			}
		})
	}
}

// An Options field that only an embedding program can set is also reported if midge does not apply it. [C-9]
func TestVerdictsOnFields(t *testing.T) {
	pinned := &TLS{Pinned: []string{"00"}}
	for _, c := range []struct {
		name string
		o    Options
		want verdict
	}{
		{"TLS", Options{TLS: true}, isWarned},
		{"TLSCert", Options{TLSCert: "c.pem", TLSKey: "k.pem"}, isWarned},
		{"TLSCaCert", Options{TLSCaCert: "ca.pem"}, isRefused},
		{"TLSHandshakeFirst", Options{TLSHandshakeFirst: true}, isRefused},
		{"TLSVerify", Options{TLSVerify: true, TLSConfig: &tls.Config{}}, isRefused},
		{"", Options{TLS: true, TLSVerify: true, TLSConfig: &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert}}, isSilent},
		{"TLSMap", Options{TLSMap: true, TLSConfig: &tls.Config{}}, isRefused},
		{"pinned_certs", Options{TLSBlock: pinned, TLSConfig: &tls.Config{}}, isRefused},
		{"pinned_certs", Options{Cluster: ClusterOpts{TLSBlock: pinned}}, isRefused},
		{"default_permissions", Options{Username: "u", DefaultPermissions: &Permissions{}}, isRefused},
		{"Permissions", Options{LeafNode: LeafNodeOpts{Port: -1, Users: []*User{{Username: "u", Permissions: &Permissions{}}}}}, isRefused},
		{"user", Options{Username: "u", Authorization: "t"}, isWarned},
		{"token", Options{Authorization: "t", Users: []*User{{Username: "u"}}}, isWarned},
		{"RoutesStr", Options{RoutesStr: "nats://a:6222"}, isWarned},
		{"mqtt", Options{MQTT: MQTTOpts{Port: 1883}}, isWarned},
		{"", Options{NoSublistCache: true, DisableJetStreamBanner: true, CheckConfig: true}, isSilent},
	} {
		if got, p := verdictOf(t, &c.o, nil); got != c.want || !strings.Contains(p.Text, c.name) {
			t.Errorf("%s: %s (%v), want %s", c.name, got, p, c.want)
		}
	}
}

// Permissions inside the authorization block are applied in a cluster block, and refused in a gateway block.
func TestPermissionsInLinkAuthorization(t *testing.T) {
	const block = `port: -1, authorization { user: u, password: p, permissions { import: a } } }`
	o, _, err := Parse("cluster { "+block, "t.conf")
	if err != nil || o.Cluster.Permissions == nil || o.Cluster.Permissions.Publish.Allow[0] != "a" {
		t.Errorf("cluster: %v, %+v", err, o)
	}
	if _, _, err := Parse("gateway { name: g, "+block, "t.conf"); err == nil || !strings.Contains(err.Error(), `"permissions" is not supported`) {
		t.Errorf("gateway: %v", err)
	}
}
