package reference_test

import (
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// mixedLoginScenarios have the logins at one server of a cluster, and the callout service at another. In the mixed
// variants, one of the two is nats-server.
func mixedLoginScenarios() (scenarios []scenario) {
	sealed := calloutUsers + calloutBlock("account: AUTH, auth_users: [auth], xkey: "+serviceXkey.id, "")
	someResponses := map[string]response{"usual": {}, "sealed": {sealer: serviceXkey}}
	for _, name := range []string{"error", "by-stranger", "for-other-server", "user-restricted"} {
		someResponses[name] = commonResponses()[name]
	}
	token := withToken("token", "top-token")
	for _, s := range []setup{
		{name: "callout", top: calloutUsers + usualCallout, service: serviceByPassword, logins: responseLogins(token, someResponses)},
		{name: "callout-xkey", top: sealed, service: serviceByPassword, logins: responseLogins(token, someResponses)},
		{name: "callout-operator", top: operatorCallout(nil, nil), service: serviceByJWT, logins: responseLogins(sentinel, someResponses)},
	} {
		s.on = "client ws leaf"
		scenarios = append(scenarios, scenario{name: "cluster/" + s.name, play: func(r *run) {
			n := r.start("s", s.config()+clusterBlock("s", ""))
			s.tryLogins(n, r.start("peer", s.top+"\n"+clusterBlock("peer", "", "s")))
		}}.andMixed("s", "peer")...)
	}
	overheard := scenario{name: "cluster/callout-overheard", play: playOverheardInCluster}
	lookup := scenario{name: "cluster/account-lookup", play: playAccountLookup}
	return slices.Concat(scenarios, overheard.andMixed("s", "peer"), lookup.andMixed("s", "peer"))
}

// playOverheardInCluster notes what another user of the callout's account, at the service's server, hears of a login.
func playOverheardInCluster(r *run) {
	n := r.start("s", calloutUsers+usualCallout+clusterBlock("s", ""))
	peer := r.start("peer", calloutUsers+usualCallout+clusterBlock("peer", "", "s"))
	service := peer.startService(*serviceByPassword, false)
	service.expect(forUser(func(c *jwt.UserClaims) { c.Audience = "AUTH" }))
	other := peer.connect(nats.Token("top-token"))
	service.expect(response{})
	all := harness.Subscribe(r.t, other, "$SYS.>")
	toOther := r.pathOf(n.connect(serviceByPassword.credentials...), other)
	toOther.awaitInterest()
	r.note("login", "alice", n.attempt(listener{kind: kindClient}, withPassword("", "alice", overheardSecret)))
	toOther.awaitMarker()
	for _, m := range r.pending(other, all) {
		r.noteHeard("callout's account", m.Subject, string(m.Data))
	}
}

// playAccountLookup logs in at a server that must fetch the account from its peer.
func playAccountLookup(r *run) {
	account := accountJWT(accountA, func(c *jwt.AccountClaims) { c.RevokeAt(revokedKey.id, time.Now().Add(time.Hour)) })
	peer := r.start("peer", operatorMode(fullResolver, account)+clusterBlock("peer", ""))
	n := r.start("s", operatorMode(`{type: cache, dir: "<dir>/jwt"}`)+clusterBlock("s", "", "peer"))
	here, there := n.connect(asUserOf(systemAccount, nil)), peer.connect(asUserOf(systemAccount, nil))
	r.pathOf(here, there).awaitInterest()
	r.pathOf(there, here).awaitInterest()
	revoked := withJWT("revoked", bearerJWT(accountA, func(c *jwt.UserClaims) { c.Subject = revokedKey.id }), nil)
	for _, in := range append([]login{revoked}, basicJWTLogins()...) {
		r.note("client", in.name, n.attempt(listener{kind: kindClient}, in))
	}
}
