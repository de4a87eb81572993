package reference_test

import (
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// jwtScenarios compare what user JWTs permit, and what happens when they end.
func jwtScenarios() (scenarios []scenario) {
	for name, template := range map[string]jwt.Permission{
		"name":           {Allow: jwt.StringList{"v1.{{name()}}"}},
		"tag":            {Allow: jwt.StringList{"v1.{{tag(team)}}"}},
		"tag-twice":      {Allow: jwt.StringList{"v1.{{tag(team)}}.{{tag(team)}}"}},
		"tag-with-colon": {Allow: jwt.StringList{"v1.{{tag(team:x)}}"}},
		"tag-as-queue":   {Allow: jwt.StringList{"v1.a v1.{{tag(team)}}"}},
		"tag-denied":     {Deny: jwt.StringList{"v1.{{tag(team)}}"}},
	} {
		scenarios = append(scenarios, scenario{name: "jwt/template-" + name, play: func(r *run) {
			account := accountWithSigners(func(c *jwt.AccountClaims) { setScope(c, jwt.Permissions{Pub: template, Sub: template}) })
			n := r.start("s", operatorMode("MEMORY", account))
			for _, tags := range []string{"none", "team:a", "team:a team:b", "team:q", "team:*", "team:>", "team:a.b", "team:x:a", "team:"} {
				n.notePermissions(tags, scopedUserJWT(strings.Fields(tags)...))
			}
		}})
	}
	return append(scenarios,
		scenario{name: "jwt/permissions", play: playUserPermissions},
		scenario{name: "jwt/leafnodes-fill-limit", play: func(r *run) {
			hub := r.start("hub", operatorMode("MEMORY", accountJWT(accountA, func(c *jwt.AccountClaims) { c.Limits.Conn = 1 }))+hubBlock(""))
			in := withJWT("", bearerJWT(accountA, nil), nil)
			r.openLeaf(in)
			r.note("client", "login", hub.attempt(listener{kind: kindClient}, in))
		}},
		// nats-server may ask the service after it has refused the sentinel, so only the outcome is noted.
		scenario{name: "jwt/service-fills-limit", play: func(r *run) {
			n := r.start("s", operatorCallout(func(c *jwt.AccountClaims) { c.Limits.Conn = 1 }, nil))
			n.startService(*serviceByJWT, false)
			r.note("client", "login", n.attempt(listener{kind: kindClient}, sentinel))
		}},
		scenario{name: "jwt/user-ends", play: playUserEnds},
		scenario{name: "jwt/account-ends", play: playAccountEnds},
		scenario{name: "jwt/callout-ends", play: playCalloutEnds})
}

func playUserPermissions(r *run) {
	n := r.start("s", operatorMode("MEMORY", accountJWT(accountA, nil)))
	for name, edit := range map[string]func(*jwt.UserClaims){
		"allow v1.*":       func(c *jwt.UserClaims) { c.Pub.Allow, c.Sub.Allow = jwt.StringList{"v1.*"}, jwt.StringList{"v1.*"} },
		"deny v1.a":        func(c *jwt.UserClaims) { c.Pub.Deny, c.Sub.Deny = jwt.StringList{"v1.a"}, jwt.StringList{"v1.a"} },
		"allow queue v1.*": func(c *jwt.UserClaims) { c.Sub.Allow.Add("v1.a v1.*") },
		"deny queue v1.*":  func(c *jwt.UserClaims) { c.Sub.Deny.Add("v1.a v1.*") },
		"allow v1.>.a":     func(c *jwt.UserClaims) { c.Pub.Allow.Add("v1.>.a", "v1.b") },
		"deny v1.>.a":      func(c *jwt.UserClaims) { c.Pub.Deny.Add("v1.>.a", "v1.b") },
		"no payload":       func(c *jwt.UserClaims) { c.NatsLimits.Payload = 0 },
		"no data":          func(c *jwt.UserClaims) { c.NatsLimits.Data = 0 },
	} {
		n.notePermissions(name, userJWT(accountA, leafKey, edit))
	}
	// With a limit of 0 subscriptions, nats-server's outcome for a PUB depends on how soon it follows CONNECT.
	w, nonce := r.openWire("s")
	in := withJWT("", bearerJWT(accountA, func(c *jwt.UserClaims) { c.Subs = 0 }), nil)
	lines, err := w.exchange(in.connect(listener{kind: kindClient}, newID(), nonce) + "SUB v1.a 1\r\n")
	r.note("no subscriptions", "SUB v1.a", verdict(lines, err))
}

// notePermissions tries each operation on a new connection of a user, since a violation may end it.
func (n *node) notePermissions(row, token string) {
	operations := map[string]string{}
	for _, subject := range []string{"v1.ann", "v1.a", "v1.b", "v1.a.a", "v1.a.b", "v1.x:a", "v2"} {
		operations["PUB "+subject] = "PUB " + subject + " 1\r\nx\r\n"
	}
	for _, filter := range []string{"v1.a", "v1.a.b", "v1.*", "v1.>", "v1.a v1.q", "v1.a v1.*", "v1.a v1.>", "v1.a v2"} {
		operations["SUB "+filter] = "SUB " + filter + " 1\r\n"
	}
	for column, operation := range operations {
		w, nonce := n.openWire(n.name)
		_, err := w.exchange(withJWT("", token, leafKey).connect(listener{kind: kindClient}, newID(), nonce))
		outcome := refused
		if err == nil {
			outcome = verdict(w.exchange(operation))
		}
		n.note(row, column, outcome)
		w.Close()
	}
}

// verdict returns the outcome of an operation from what the server has sent in return.
func verdict(lines []string, err error) string {
	return choose(err == nil && len(firstArguments(lines, "-ERR")) == 0, "permitted", "denied")
}

// shortLife is how long a JWT that is to expire stays valid. Its peers must connect in that time.
const shortLife = 5 * time.Second

// awaitEnd waits until the server has closed a client of the system account that expires two seconds after end. By
// then it has done whatever it does at end.
func (n *node) awaitEnd(end time.Time) {
	witness := n.connect(asUserOf(systemAccount, func(c *jwt.UserClaims) { c.Expires = end.Unix() + 2 }))
	harness.WaitUntil(n.t, "the witness has expired", witness.IsClosed)
}

func playUserEnds(r *run) {
	hub := r.start("hub", operatorWithA()+hubBlock("")+jetStream+"mqtt { listen: <mqtt> }")
	other := hub.connect(asUserOf(accountA, nil))
	wills := harness.Subscribe(r.t, other, "will")
	connectDevice := func(token string, will *harness.MQTTPacket) *harness.MQTTClient {
		options := harness.MQTTOptions{ID: newID(), User: "any", Password: token, Will: will}
		device := testutil.MustIn[*harness.MQTTClient](r.t)(harness.DialMQTT(r.addr("mqtt"), options))
		r.t.Cleanup(func() { device.Close() })
		return device
	}
	connectDevice(bearerJWT(accountA, nil), nil) // the first device of an account takes longest
	end := time.Now().Add(shortLife).UTC()
	hours := []jwt.TimeRange{{Start: end.Add(-time.Minute).Format(time.TimeOnly), End: end.Format(time.TimeOnly)}}
	tokens := map[string]string{
		"expires":   bearerJWT(accountA, func(c *jwt.UserClaims) { c.Expires = end.Unix() }),
		"hours end": bearerJWT(accountA, func(c *jwt.UserClaims) { c.Locale, c.Times = "UTC", hours }),
	}
	leafs, clients := map[string]*wire{}, map[string]*nats.Conn{}
	for row, token := range tokens {
		leafs[row] = r.openLeaf(withJWT("", token, nil))
		clients[row] = hub.connect(presentJWT(token, holderKey))
	}
	device := connectDevice(tokens["expires"], &harness.MQTTPacket{Topic: "will", Payload: "gone"})
	hub.awaitEnd(end)
	for row := range tokens {
		r.note(row, "leaf", leafs[row].state())
		r.note(row, "client", stateOf(clients[row]))
	}
	err := device.Exchange(harness.MQTTPacket{Type: harness.MQTTPingreq}, harness.MQTTPingresp)
	r.note("expires", "device", choose(err == nil, stays, closed))
	r.note("expires", "will", choose(len(r.pending(other, wills)) > 0, "published", "dropped"))
}

func playAccountEnds(r *run) {
	hub, update := r.startWithResolver("full", backdated(accountJWT(accountA, nil)))
	user := userJWT(accountA, leafKey, nil)
	peers := hub.connectPeers(withJWT("", user, leafKey), presentJWT(user, leafKey), asUserOf(accountA, nil))
	end := time.Now().Add(shortLife)
	update(accountJWT(accountA, func(c *jwt.AccountClaims) { c.Expires = end.Unix() }))
	hub.awaitEnd(end)
	peers.noteRights()
}

// playCalloutEnds lets the sentinel of one client expire, and the issued user of another.
func playCalloutEnds(r *run) {
	n := r.start("s", operatorCallout(nil, nil))
	service := n.startService(*serviceByJWT, false)
	end := time.Now().Add(shortLife)
	expire := func(c *jwt.UserClaims) { c.Expires = end.Unix() }
	bySentinel := n.connect(asUserOf(calloutAccount, expire))
	service.expect(forUser(expire))
	byUser := n.connect(asUserOf(calloutAccount, nil))
	n.awaitEnd(end)
	r.note("sentinel expires", "client", stateOf(bySentinel))
	r.note("issued user expires", "client", stateOf(byUser))
}
