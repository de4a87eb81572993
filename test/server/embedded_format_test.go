package server_test

import (
	"crypto/ed25519"
	"crypto/tls"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

const canary = "CANARY"

// expectNoSecret formats v with every verb and several flags.
func expectNoSecret(t *testing.T, secret string, v any) {
	t.Helper()
	spellings := []string{secret, fmt.Sprintf("%x", secret), fmt.Sprintf("%X", secret), strings.Trim(fmt.Sprint([]byte(secret)), "[]")}
	for _, verb := range "bcdeEfFgGoOpqstTUvwxXz" {
		// Package fmt calls no method for a misplaced %p or %w, and the secrets of options are exported strings.
		typ := reflect.Indirect(reflect.ValueOf(v)).Type()
		isOption := typ.PkgPath() == reflect.TypeFor[conf.Options]().PkgPath()
		if isOption && (verb == 'w' || (verb == 'p' && reflect.TypeOf(v) == typ)) {
			continue
		}
		for _, flag := range []string{"%", "%+", "%#"} {
			text := fmt.Sprintf(flag+string(verb), v)
			for _, s := range spellings {
				if strings.Contains(text, s) {
					t.Fatalf("%s%c of %T shows a secret: %s", flag, verb, v, text)
				}
			}
		}
	}
}

// [E-10]
func TestServerPrintsItsName(t *testing.T) {
	opts := &server.Options{ServerName: "one", DontListen: true, Authorization: canary, JetStream: true, JetStreamKey: canary, StoreDir: t.TempDir()}
	opts.MsgTrace.History.MaxBytes = 1 << 20
	s := harness.StartWithOptions(t, opts)
	value := reflect.ValueOf(new(server.Server)).Elem().Interface()
	if got := fmt.Sprintf("%s %v %+v %q %s|%v|", s, s, s, s, s.String(), value); got != `one one one "one" one||` {
		t.Errorf("got %s", got)
	}
	// Package fmt calls no methods on unexported fields, but reads them, which is safe only once the server has
	// stopped.
	s.Shutdown()
	for _, v := range []any{s, reflect.ValueOf(s).Elem().Interface(), []*server.Server{s}, struct{ s *server.Server }{s}, s.GlobalAccount()} {
		expectNoSecret(t, canary, v)
	}
}

// [E-10]
func TestOptionsPrintNoSecret(t *testing.T) {
	urls := []*url.URL{{Scheme: "nats", Host: "h", User: url.UserPassword("u", canary)}, {Scheme: "nats", Host: "h", User: url.User(canary)}, nil}
	config := &tls.Config{Certificates: []tls.Certificate{{PrivateKey: ed25519.PrivateKey(canary)}}}
	account := server.NewAccount("A")
	user, others := &server.User{Username: "alice", Password: canary, Account: account}, []conf.LinkUser{{Username: "u", Password: canary}}
	gateway := &server.RemoteGatewayOpts{URLs: urls, TLSConfig: config}
	remote := &server.RemoteLeafOpts{URLs: urls, Nkey: canary, TLSConfig: config, Proxy: &conf.ProxyOpts{URL: urls[0], Password: canary}}
	o := &server.Options{
		Port: 4222, Password: canary, Authorization: canary, DefaultSentinel: canary, JetStreamKey: canary, JetStreamOldKey: canary,
		Users: []*server.User{user}, Accounts: []*server.Account{account}, TLSConfig: config, ResolverTLS: config,
		Routes: urls, RoutesStr: "u:" + canary + "@h",
		Resolver:  &conf.Resolver{URL: "https://h/?key=" + canary},
		OTLP:      &conf.OTLP{URL: urls[0].String(), Headers: map[string]string{"Authorization": canary}},
		Cluster:   server.ClusterOpts{ListenStr: urls[0].String(), Password: canary, OtherUsers: others, TLSConfig: config},
		Gateway:   server.GatewayOpts{Password: canary, OtherUsers: others, Gateways: []*server.RemoteGatewayOpts{gateway}},
		LeafNode:  server.LeafNodeOpts{Password: canary, Users: []*server.User{user}, Remotes: []*server.RemoteLeafOpts{remote}},
		Websocket: server.WebsocketOpts{Password: canary, Token: canary},
		MQTT:      server.MQTTOpts{Password: canary, Token: canary},
	}
	for _, v := range []any{
		o, user, &others[0], gateway, remote, remote.Proxy, o.Resolver, o.OTLP, &o.Cluster, &o.Gateway, &o.LeafNode, &o.Websocket, &o.MQTT,
	} {
		expectNoSecret(t, canary, v)
		expectNoSecret(t, canary, reflect.ValueOf(v).Elem().Interface())
	}
	if text := fmt.Sprint(o); !strings.Contains(text, "Port:4222") || !strings.Contains(text, "&{Username:alice Password:[REDACTED] Account:A}") {
		t.Errorf("got %s", text)
	}
}

// [E-10]
func TestTestClusterPrintsNoSecret(t *testing.T) {
	var c *test.Cluster
	var opts atomic.Pointer[server.Options]
	t.Run("stopped", func(t *testing.T) {
		c = test.NewCluster(t, 2, test.WithOptions(opts.Store))
	})
	for _, v := range []any{c, c.Servers()[0], c.Account("A")} {
		expectNoSecret(t, opts.Load().Cluster.Password, v)
	}
}
