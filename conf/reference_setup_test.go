package conf

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Configuration fragments for the templates below.
const (
	operatorMode = "operator: $OPERATOR_JWT\n"
	shopAccount  = `SHOP { exports: [{ stream: "orders.>" }, { service: "stock.*" }] }`
	otherCert    = "cert_file: other.pem, key_file: server.key\n"
)

// exampleTemplates holds configuration templates for the examples that need other options to be valid. The key is a
// section of the page, or "section/option". Any other example is tested on its own, in the first place where the page
// allows its block.
var exampleTemplates = map[string]configTemplate{
	"top-level/resolver":         operatorMode + "%s",
	"top-level/resolver_preload": operatorMode + "resolver: MEMORY\n%s",

	"tls/cert_file":                        "tls { " + otherCert + "%s }",
	"tls/key_file":                         "tls { cert_file: server.pem, key_file: server.key\n%s }",
	"tls/verify_cert_and_check_known_urls": "cluster { tls { %s } }",
	"certificate":                          "tls { certs: [{ " + otherCert + "%s }] }",
	"ocsp_peer":                            "tls { ocsp_peer { verify: false\n%s } }",
	"proxy_protocol":                       "proxy_protocol { trusted: \"::1\"\n%s }",
	"trusted-proxy":                        "proxies { trusted: [{ key: $OTHER_USER_KEY\n%s }] }",

	"auth_callout":       "authorization { auth_callout { issuer: $OTHER_ACCOUNT_KEY, auth_users: other\n%s } }",
	"user":               "authorization { users: [{ user: other\n%s }] }",
	"user/nkey":          "authorization { users: [{ nkey: $OTHER_USER_KEY\n%s }] }",
	"permissions":        "authorization { users: [{ user: other, permissions { %s } }] }",
	"subject-permission": "authorization { users: [{ user: other, permissions { publish { %s } } }] }",
	"allow_responses":    "authorization { users: [{ user: other, permissions { allow_responses { %s } } }] }",
	"account":            "accounts { " + shopAccount + ", APP { %s } }",
	"export":             "accounts { SHOP {}, APP { exports: [{ service: \"other.*\"\n%s }] } }",
	"export/stream":      "accounts { APP { exports: [{ %s }] } }",
	"latency":            "accounts { APP { exports: [{ service: s, latency { subject: other\n%s } }] } }",
	"import":             "accounts { " + shopAccount + ", APP { imports: [{ stream { account: SHOP, subject: \"orders.x.>\" }\n%s }] } }",
	"import/service":     "accounts { " + shopAccount + ", APP { imports: [{ %s }] } }",
	"import/share":       "accounts { " + shopAccount + ", APP { imports: [{ service { account: SHOP, subject: stock.x }\n%s }] } }",
	"import-source": "accounts { " + shopAccount +
		", B { exports: [{ stream: \">\" }] }, APP { imports: [{ stream { account: B, subject: orders.x\n%s } }] } }",
	"mapping-destination": "mappings { orders.new { destination: other, weight: 50\n%s } }",
	"msg_trace":           "accounts { APP { msg_trace { dest: other\n%s } } }",

	"resolver":             operatorMode + "resolver { type: full, dir: other\n%s }",
	"resolver/hard_delete": operatorMode + "resolver { type: full, dir: other, allow_delete: true\n%s }",
	"resolver/ttl":         operatorMode + "resolver { type: cache, dir: other\n%s }",

	"cluster":                               "cluster { port: 1\n%s }",
	"route-and-gateway-authorization":       "cluster { port: 1, authorization { user: other\n%s } }",
	"route-and-gateway-authorization/users": "cluster { port: 1, authorization { %s } }",
	"route-and-gateway-user":                "cluster { authorization { users: [{ user: other, password: other\n%s }] } }",
	"gateway":                               "gateway { port: 1\n%s }",
	"leafnodes":                             "leafnodes { port: 1\n%s }",
	"leafnode-authorization":                "leafnodes { port: 1, authorization { %s } }",
	"leafnode-user":                         "leafnodes { authorization { users: [{ user: other\n%s }] } }",

	"jetstream/max_memory_store": "jetstream { max_memory_store: 1\n%s }",
	"jetstream/max_file_store":   "jetstream { max_file_store: 1\n%s }",
	"trace":                      "jetstream: true, trace { %s }",
	"sample":                     "trace { sample: [{ account: OTHER, subject: other\n%s }] }",
	"expected":                   "trace { expected: [{ account: OTHER, kind: stuck\n%s }] }",
	"history":                    "store_dir: other, trace { history { %s } }",
	"proxy-tls/cert_file":        "leafnodes { remotes: [{ proxy { tls { " + otherCert + "%s } } }] }",
	"proxy-tls/key_file":         "leafnodes { remotes: [{ proxy { tls { cert_file: server.pem, key_file: server.key\n%s } } }] }",
	"otlp-tls":                   "trace { otlp { tls { cert_file: other, key_file: other\n%s } } }",
}

// defaultsElsewhere maps each option that SetDefaults leaves zero to the name of the constant that holds its default.
// The name is empty if there is no such constant.
var defaultsElsewhere = map[string]string{
	"top-level/write_timeout": "", "cluster/write_timeout": "", "gateway/write_timeout": "", "leafnodes/write_timeout": "",
	"cluster/compression": "", "leafnodes/compression": "", "leafnode-remote/compression": "",
	"jetstream/sync_interval": "", "jetstream/cipher": "", "otlp/compression": "",

	"mqtt/ack_wait":                              "conf.DefaultMQTTAckWait",
	"mqtt/max_ack_pending":                       "conf.DefaultMQTTMaxAckPending",
	"mqtt/js_api_timeout":                        "conf.DefaultMQTTAPITimeout",
	"ocsp/allowed_clockskew":                     "conf.DefaultOCSPClockSkew",
	"ocsp_peer/ca_timeout":                       "conf.DefaultOCSPTimeout",
	"ocsp_peer/cache_ttl_when_next_update_unset": "conf.DefaultOCSPTTL",
	"ocsp_cache/local_store":                     "conf.DefaultOCSPCacheDir",
	"ocsp_cache/save_interval":                   "conf.DefaultOCSPSaveInterval",
	"tls/timeout":                                "conf.DefaultTLSTimeout",
	"allow_responses/max":                        "internal/pubsub/access.DefaultMaxResponses",
	"allow_responses/expires":                    "internal/pubsub/access.DefaultResponseExpires",
	"export/response_threshold":                  "internal/core.defaultResponseThreshold",
	"resolver/timeout":                           "internal/auth/operator.DefaultFetchTimeout",
	"resolver/ttl":                               "server.defaultResolverCacheTTL",
	"leafnodes/reconnect":                        "leafnode.defaultReconnectInterval",
	"leafnodes/dial_timeout":                     "leafnode.defaultDialTimeout",
	"leafnode-remote/first_info_timeout":         "leafnode.defaultFirstInfoTimeout",
	"leafnode-proxy/timeout":                     "leafnode.defaultProxyTimeout",
	"jetstream/max_buffered_msgs":                "jetstream.defaultMaxBufferedMsgs",
	"jetstream/max_buffered_size":                "jetstream.defaultMaxBufferedBytes",
	"jetstream/request_queue_limit":              "jetstream.defaultMaxRequests",
	"jetstream-limits/default_max_consumers":     "jetstream/api.defaultMaxConsumers",
	"batch-limits/max_msgs":                      "jetstream/api.defaultMaxMsgsPerBatch",
	"batch-limits/max_inflight_per_stream":       "jetstream/api.defaultMaxBatchesPerStream",
	"batch-limits/max_inflight_total":            "jetstream/api.defaultMaxBatchesTotal",
	"batch-limits/timeout":                       "jetstream/api.defaultBatchTimeout",
	"websocket/handshake_timeout":                "server.webSocketHandshakeTimeout",
	"history/max_memory":                         "internal/trace/record/drops.DefaultMaxBytes",
	"sample/response_timeout":                    "internal/trace/record/watch.DefaultResponseTimeout",
	"otlp/url":                                   "internal/trace/otel/otlp.defaultURL",
	"otlp/timeout":                               "internal/trace/otel/otlp.defaultTimeout",
	"otlp/limit":                                 "internal/trace/otel/otlp.defaultRateLimit",
	"otlp/interval":                              "internal/trace/otel/otlp.defaultInterval",
	"otlp/batch":                                 "internal/trace/otel/otlp.defaultBatchSize",
	"otlp/queue":                                 "internal/trace/otel/otlp.defaultQueueSize",
}

// provideExampleFiles changes to a directory with the files that the examples name, and sets their variables.
func provideExampleFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	writeCertificates(t, ".", "server.key", "server.pem", "other.pem", "ca.pem")
	operator := testutil.Must(nkeys.CreateOperator())
	account := testutil.Must(nkeys.CreateAccount())
	user := testutil.Must(nkeys.CreateUser())
	public := func(k nkeys.KeyPair) string { return testutil.Must(k.PublicKey()) }
	for name, value := range map[string]string{
		"PASSWORD": "new secret", "OLD_PASSWORD": "old secret", "KEY_SHA256": strings.Repeat("ab", 32),
		"OPERATOR_KEY": public(operator), "ACCOUNT_KEY": public(account), "USER_KEY": public(user),
		"OTHER_ACCOUNT_KEY": public(testutil.Must(nkeys.CreateAccount())), "OTHER_USER_KEY": public(testutil.Must(nkeys.CreateUser())),
		"CURVE_KEY": public(testutil.Must(nkeys.CreateCurveKeys())), "USER_SEED": string(testutil.Must(user.Seed())),
		"OPERATOR_JWT": testutil.Must(jwt.NewOperatorClaims(public(operator)).Encode(operator)),
		"ACCOUNT_JWT":  testutil.Must(jwt.NewAccountClaims(public(account)).Encode(operator)),
		"USER_JWT":     testutil.Must(jwt.NewUserClaims(public(user)).Encode(account)),
	} {
		t.Setenv(name, `"`+value+`"`)
	}
}
