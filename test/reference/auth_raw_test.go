package reference_test

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

var leafCredentials = withPassword("leaf", "leaf", "pw")

// openWire connects to the address with the given name, and reads the INFO.
func (r *run) openWire(port string) (w *wire, nonce string) {
	w = newWire(r.dial(port))
	r.t.Cleanup(func() { w.Close() })
	w.SetDeadline(time.Now().Add(4 * waitTimeout))
	nonce, err := w.readNonce()
	testutil.Check(r.t, err)
	return w, nonce
}

// openLeaf logs in as a leafnode that must be admitted.
func (r *run) openLeaf(in login) *wire {
	w, nonce := r.openWire("leaf")
	_, err := w.exchange(in.connect(listener{kind: kindLeaf}, newID(), nonce) + in.after)
	testutil.Check(r.t, err)
	return w
}

// state returns a text that says whether the server still serves the connection.
func (w *wire) state() string {
	_, err := w.exchange("")
	return choose(err == nil, stays, closed)
}

// leafReceives announces interest on a leafnode, and returns which of a client's messages then reach it.
func (r *run) leafReceives(leaf *wire, interest string, from *nats.Conn) string {
	_, err := leaf.exchange("LS+ " + interest + "\r\n")
	if err != nil {
		return closed
	}
	subjects := []string{"pub.a", "secret.a", "_INBOX.x"}
	for _, subject := range subjects {
		harness.Publish(r.t, from, subject, "")
	}
	harness.Flush(r.t, from)
	lines, err := leaf.exchange("")
	if err != nil {
		return closed
	}
	isOther := func(subject string) bool { return !slices.Contains(subjects, subject) }
	return listOf(slices.DeleteFunc(firstArguments(lines, "LMSG"), isOther))
}

// leafSends sends a message from a leafnode, and returns the subject on which a client receives it.
func (r *run) leafSends(leaf *wire, subject string, to *nats.Conn) string {
	all := harness.Subscribe(r.t, to, ">")
	defer all.Unsubscribe()
	_, err := leaf.exchange("LMSG " + subject + " 0\r\n\r\n")
	return listOf(subjectsOf(r.pending(to, all))) + choose(err != nil, ", closed", "")
}

// leafLearns returns which of a client's subscriptions are announced to a leafnode.
func (r *run) leafLearns(leaf *wire, c *nats.Conn) string {
	defer harness.Subscribe(r.t, c, "secret.name").Unsubscribe()
	defer harness.QueueSubscribe(r.t, c, "pub.name", "q").Unsubscribe()
	var announced []string
	for range 2 { // as in path.awaitInterest
		marker := harness.Subscribe(r.t, c, "mark.for."+newID())
		defer marker.Unsubscribe()
		harness.WaitUntil(r.t, "a marker is announced", func() bool {
			lines, err := leaf.exchange("")
			testutil.Check(r.t, err)
			announced = append(announced, firstArguments(lines, "LS+")...)
			return slices.Contains(announced, marker.Subject)
		})
	}
	return listOf(slices.DeleteFunc(announced, func(subject string) bool { return !strings.HasSuffix(subject, ".name") }))
}

// rawScenarios have a far end that ignores its permissions, or sends messages before its login.
func rawScenarios() (scenarios []scenario) {
	for name, permissions := range map[string]string{
		"allow":      `publish: ["pub.>", "mark.>"], subscribe: ["pub.>", "mark.>"]`,
		"deny":       `publish {deny: "secret.>"}, subscribe {deny: "secret.>"}`,
		"overlap":    `subscribe: "*.a"`,
		"read-only":  `publish {deny: ">"}`,
		"write-only": `subscribe {deny: ">"}`,
		"queue":      `subscribe {allow: ["pub.* q", "mark.>"], deny: ["secret.* q"]}`,
		"queue-deny": `subscribe {deny: ["secret.* q"]}`,
		"responses":  `publish: "mark.>", subscribe: ["pub.>", "mark.>"], allow_responses: true`,
	} {
		scenarios = append(scenarios, scenario{name: "raw/leaf-" + name, play: func(r *run) { playRawLeaf(r, permissions) }})
	}
	return append(scenarios, scenario{name: "raw/before-login", play: playBeforeLogin})
}

func playRawLeaf(r *run, permissions string) {
	const ownInfo = `INFO {"server_id":"x","connect_info":true,"import":{"allow":[">"]},"export":{"allow":[">"]},"remote_account":"B"}`
	hub := r.start("hub", linkUsers("permissions {"+permissions+"}")+hubBlock(""))
	client := hub.connect(as("a"))
	passesMarkers := strings.Contains(permissions, "mark.>") || strings.Contains(permissions, "secret")
	for _, in := range []login{
		leafCredentials,
		leafCredentials.plus("hub", func(in *login) { in.options.IsHub = true }),
		leafCredentials.plus("info", func(in *login) { in.after = ownInfo + "\r\n" }),
	} {
		try := func(row, column string, observe func(leaf *wire) string) {
			leaf := r.openLeaf(in)
			defer leaf.Close()
			r.note(in.name+" "+row, column, observe(leaf))
		}
		if passesMarkers {
			try("learns", "subscriptions", func(leaf *wire) string { return r.leafLearns(leaf, client) })
		}
		for _, interest := range []string{
			"secret.a", ">", "*.a", "secret.a q 1", "*.a q 1", "pub.a", "pub.a q 1", "pub.a r 1", "$LDS.>", "_GR_.>", "_INBOX.>", "_R_.>",
		} {
			try("receives", interest, func(leaf *wire) string { return r.leafReceives(leaf, interest, client) })
			harness.WaitUntil(r.t, "the leafnode has left its queue groups", func() bool { return len(hub.leafnodes()) == 0 })
		}
		for _, subject := range []string{
			"pub.a", "secret.a", "_INBOX.x", "_R_.x.y", "$JS.ACK.s.c.1.1.1.1.1", "$LDS.x", "_GR_.aaaaaa.bbbbbb.secret.a",
			"$GR.aaaa.secret.a", "secret.*", "*.a",
		} {
			try("sends", subject, func(leaf *wire) string { return r.leafSends(leaf, subject, client) })
		}
	}
}

// playBeforeLogin sends a message after something other than the right login.
func playBeforeLogin(r *run) {
	const own = "authorization {user: r, password: pw}"
	const info = `INFO {"server_id":"x","server_name":"x","cluster":"C","gateway":"D"`
	config := linkUsers("") + "system_account: B\n" + hubBlock("") + clusterBlock("hub", own)
	client := r.start("hub", config+"gateway { name: C, listen: <gateway>, "+own+" }").connect(as("a"))
	all := harness.Subscribe(r.t, client, ">")
	for port, message := range map[string]string{"hub": "PUB x", "leaf": "LMSG x", "hub_route": "RMSG A x", "gateway": "RMSG A x"} {
		for name, first := range map[string]string{
			"nothing":           "",
			"INFO":              info + "}\r\n",
			"INFO, compression": info + `,"compression":"off"}` + "\r\n",
			"PONG":              "PONG\r\n",
			"+OK":               "+OK\r\n",
			"malformed CONNECT": "CONNECT {\r\n",
			"null CONNECT":      "CONNECT null\r\n",
			"wrong password":    `CONNECT {"user":"a","pass":"x","cluster":"C"}` + "\r\n",
		} {
			w, _ := r.openWire(port)
			w.exchange(first + message + " 0\r\n\r\n") // it ends with a PONG or with the connection
			r.note(port, name, listOf(subjectsOf(r.pending(client, all))))
			w.Close()
		}
	}
}
