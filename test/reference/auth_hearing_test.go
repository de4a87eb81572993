package reference_test

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// overheardSecret is the password of the user whose doings the subscribers may overhear.
const overheardSecret = "overheard-pw"

// hearingAccounts has a user in each account, named as the account. E exports a service and a stream to I.
const hearingAccounts = `system_account: SYS
accounts {
	APP { jetstream: on, users: [{user: APP, password: overheard-pw}] }
	A { jetstream: on, users: [{user: A, password: overheard-pw}] }
	AUTH { jetstream: on, users: [{user: AUTH, password: overheard-pw}, {user: auth, password: auth-pw}] }
	SYS { users: [{user: SYS, password: overheard-pw}] }
	E { users: [{user: E, password: overheard-pw}], exports: [{service: service}, {stream: news}] }
	I {
		users: [{user: I, password: overheard-pw}]
		imports: [{service: {account: E, subject: service}}, {stream: {account: E, subject: news}}]
	}
}
`

// hearing is a server on which some users log in and work, while others subscribe to ">".
type hearing struct {
	config         string
	options        *serviceOptions // nil without a callout
	calloutAccount string

	*node
	service *calloutService
}

// hearingScenarios compare what a subscriber to ">" hears in each kind of account.
func hearingScenarios() (scenarios []scenario) {
	const globalUser = `{user: "$G", password: overheard-pw}`
	inGlobal := strings.Replace(hearingAccounts, ", "+authEntry, "", 1) + calloutBlock("auth_users: [auth]", "users: ["+authEntry+"]")
	for name, h := range map[string]hearing{
		"users":          {config: hearingAccounts + authorization("users: ["+globalUser+"]"), calloutAccount: "AUTH"},
		"callout":        {config: hearingAccounts + usualCallout, options: serviceByPassword, calloutAccount: "AUTH"},
		"callout-global": {config: inGlobal, options: serviceByPassword, calloutAccount: "$G"},
		"operator":       {config: hearingOperator(), options: serviceByJWT, calloutAccount: "AUTH"},
	} {
		scenarios = append(scenarios, scenario{name: "hearing/" + name, play: h.playClients})
		if h.calloutAccount != "$G" { // which has no JetStream beside other accounts
			scenarios = append(scenarios, scenario{name: "hearing/" + name + "-device", play: h.playDevice})
		}
	}
	return scenarios
}

var hearingKeys = map[string]*key{
	"APP": appAccount, "A": accountA, "AUTH": calloutAccount, "SYS": systemAccount, "E": exporterKey, "I": importerKey,
}

// hearingOperator returns the same accounts as hearingAccounts, under an operator.
func hearingOperator() string {
	exporter := accountJWT(exporterKey, func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Subject: "service", Type: jwt.Service}, &jwt.Export{Subject: "news", Type: jwt.Stream})
	})
	importer := accountJWT(importerKey, func(c *jwt.AccountClaims) {
		c.Imports.Add(&jwt.Import{Account: exporterKey.id, Subject: "service", Type: jwt.Service})
		c.Imports.Add(&jwt.Import{Account: exporterKey.id, Subject: "news", Type: jwt.Stream})
	})
	anyAccount := func(c *jwt.AccountClaims) { c.Authorization.AllowedAccounts = jwt.StringList{"*"} }
	return operatorCallout(anyAccount, nil, exporter, importer)
}

func (h *hearing) begin(r *run) {
	h.node = r.start("s", h.config+hubBlock("")+jetStream+"mqtt { listen: <mqtt> }")
	if h.options != nil {
		h.service = h.startService(*h.options, false)
	}
}

func (h *hearing) hasOperator() bool { return h.options != nil && h.options.hasOperator }

// admit returns credentials with which the next login ends in an account.
func (h *hearing) admit(account string) login {
	in := withPassword("", account, overheardSecret)
	switch {
	case h.hasOperator():
		h.service.expect(response{userSigner: hearingKeys[account]})
		in.options.JWT = sentinelJWT
	case h.service != nil:
		h.service.expect(forUser(func(c *jwt.UserClaims) { c.Audience = account }))
	}
	return in
}

func (h *hearing) enter(account string) *nats.Conn {
	in := h.admit(account)
	options := []nats.Option{nats.UserInfo(in.options.User, in.options.Password)}
	if h.hasOperator() {
		options = append(options, presentJWT(sentinelJWT, holderKey))
	}
	return h.connect(options...)
}

func (h hearing) playClients(r *run) {
	h.begin(r)
	accounts := map[string]string{
		"own account": "APP", "other account": "A", "exporter": "E", "importer": "I",
		"callout's account": h.calloutAccount,
	}
	if !h.hasOperator() && h.calloutAccount != "$G" {
		accounts["global account"] = "$G"
	}
	clients, subs := map[string]*nats.Conn{}, map[string]*nats.Subscription{}
	// The event of a login may be published later than the login ends, so the system account listens before all others.
	clients["system account"] = h.enter("SYS")
	subs["system account"] = harness.Subscribe(r.t, clients["system account"], ">")
	for row, account := range accounts {
		clients[row] = h.enter(account)
	}
	if h.service != nil {
		clients["auth user"] = h.connect(h.options.credentials...)
	}
	leaf := r.openLeaf(h.admit(h.calloutAccount))
	_, err := leaf.exchange("LS+ >\r\n")
	testutil.Check(r.t, err)
	for row, c := range clients {
		if subs[row] == nil {
			subs[row] = harness.Subscribe(r.t, c, ">")
		}
	}
	h.work()
	for row, c := range clients {
		for _, m := range r.pending(c, subs[row]) {
			r.noteHeard(row, m.Subject, string(m.Data))
		}
	}
	lines, err := leaf.exchange("")
	testutil.Check(r.t, err)
	for i, line := range lines {
		if fields := strings.Fields(line); len(fields) > 1 && strings.HasSuffix(fields[0], "MSG") {
			r.noteHeard("leafnode of the callout's account", fields[1], lines[i+1])
		}
	}
}

// playDevice has no other subscribers, who would hear how each server stores MQTT sessions.
func (h hearing) playDevice(r *run) {
	h.begin(r)
	in := h.admit(h.calloutAccount)
	options := harness.MQTTOptions{ID: newID(), User: in.options.User, Password: choose(h.hasOperator(), sentinelJWT, overheardSecret)}
	device := testutil.MustIn[*harness.MQTTClient](r.t)(harness.DialMQTT(r.addr("mqtt"), options))
	defer device.Close()
	for _, filter := range []string{"#", "$SYS/#"} {
		err := device.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: filter}, harness.MQTTSuback)
		r.note("device subscribes", filter, choose(err == nil, "permitted", "denied"))
	}
	h.work()
	harness.Publish(r.t, h.enter(h.calloutAccount), "end", "")
	for {
		p := testutil.MustIn[harness.MQTTPacket](r.t)(device.Expect(harness.MQTTPublish))
		r.noteHeard("device of the callout's account", strings.ReplaceAll(p.Topic, "/", "."), p.Payload)
		if p.Topic == "end" {
			return
		}
	}
}

// work logs in, fails to, makes requests and uses JetStream. Servers publish their events after the fact, so it all
// happens three times, and a request to the system follows: what the first time has caused has then arrived.
func (h *hearing) work() {
	exporter := h.enter("E")
	importer := h.enter("I")
	system := h.enter("SYS")
	harness.Respond(h.t, exporter, "service", func(*nats.Msg) []byte { return nil })
	for range 3 {
		wrong := h.admit("APP")
		wrong.options.User = "nobody"
		if h.service != nil {
			h.service.expect(commonResponses()["error"])
		}
		h.note("login", "wrong", h.attempt(listener{kind: kindClient}, wrong))
		c := h.enter("APP")
		harness.Respond(h.t, c, "local", func(*nats.Msg) []byte { return nil })
		harness.Request(h.t, c, "local", "")
		harness.Request(h.t, c, "$SYS.REQ.USER.INFO", "")
		h.callAPI(c, "$JS.API.STREAM.CREATE.S", streamConfig("S", "stored"))
		h.callAPI(c, "stored", "")
		h.callAPI(c, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}`)
		harness.Request(h.t, c, harness.Request(h.t, c, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1").Reply, "+ACK")
		h.callAPI(c, "$JS.API.STREAM.DELETE.S", "")
		c.Close()
		harness.Request(h.t, importer, "service", "")
		harness.Publish(h.t, exporter, "news", "")
		harness.Publish(h.t, exporter, "private", "")
		harness.Publish(h.t, importer, "private", "")
		harness.Request(h.t, system, "$SYS.REQ.SERVER.PING.IDZ", "")
	}
}

var (
	// changingTail matches the end of a subject that differs from run to run.
	changingTail = regexp.MustCompile(`(_INBOX|_R_|\$JS\.ACK)\..*`)
	// periodic matches the subjects of messages that a timer sends.
	periodic = regexp.MustCompile(`\.(STATSZ|CONNS)$`)
)

// noteHeard notes that a subscriber has heard a message, and whether a password can be read in it.
func (r *run) noteHeard(row, subject, payload string) {
	if periodic.MatchString(subject) {
		return
	}
	tokens := strings.Split(changingTail.ReplaceAllString(subject, "$1.>"), ".")
	for i, token := range tokens {
		tokens[i] = strings.Replace(stableName(token), "a new key", "ID", 1)
	}
	c := cell{row: row, column: strings.Join(tokens, ".")}
	showsPassword := slices.ContainsFunc(strings.Split(payload, "."), func(part string) bool {
		decoded, _ := base64.RawURLEncoding.DecodeString(part) // of a JWT, if it is one
		return strings.Contains(part+string(decoded), overheardSecret)
	})
	if showsPassword {
		r.cells[c] = "heard with a password"
	} else if r.cells[c] == "" {
		r.cells[c] = "heard"
	}
}
