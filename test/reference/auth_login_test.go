package reference_test

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// kind is the protocol that a peer speaks.
type kind string

const (
	kindClient  kind = "client"
	kindMQTT    kind = "mqtt"
	kindLeaf    kind = "leaf"
	kindRoute   kind = "route"
	kindGateway kind = "gateway"
)

// listener is a way into a server.
type listener struct {
	name        string
	kind        kind
	port        string // the name of its address; empty for the server's client port
	path        string // for WebSocket
	mqttVersion byte
	isInProcess bool
	// standsFor names the listener of nats-server to compare with, if the comparison cannot use this one there.
	standsFor string
}

var listeners = []listener{
	{name: "client", kind: kindClient},
	{name: "in-process", kind: kindClient, isInProcess: true, standsFor: "client"},
	{name: "ws", kind: kindClient, port: "ws", path: "/"},
	{name: "mqtt", kind: kindMQTT, port: "mqtt"},
	{name: "mqtt5", kind: kindMQTT, port: "mqtt", mqttVersion: 5, standsFor: "mqtt"},
	{name: "mqtt-ws", kind: kindMQTT, port: "ws", path: "/mqtt"},
	{name: "mqtt5-ws", kind: kindMQTT, port: "ws", path: "/mqtt", mqttVersion: 5, standsFor: "mqtt-ws"},
	{name: "leaf", kind: kindLeaf, port: "leaf"},
	{name: "leaf-ws", kind: kindLeaf, port: "ws", path: "/leafnode"},
	{name: "route", kind: kindRoute, port: "route"},
	{name: "gateway", kind: kindGateway, port: "gateway"},
}

// speaksNonce reports whether the listener's peers can sign a nonce.
func (l listener) speaksNonce() bool { return l.kind == kindClient || l.kind == kindLeaf }

// joinsServers reports whether the listener is for routes or gateways.
func (l listener) joinsServers() bool { return l.kind == kindRoute || l.kind == kindGateway }

// sendsInfoBeforeTLS reports whether the listener does so by default.
func (l listener) sendsInfoBeforeTLS() bool { return l.speaksNonce() && l.path == "" }

// connectOptions is the argument of CONNECT.
type connectOptions struct {
	User     string `json:"user,omitempty"`
	Password string `json:"pass,omitempty"`
	Token    string `json:"auth_token,omitempty"`
	Nkey     string `json:"nkey,omitempty"`
	JWT      string `json:"jwt,omitempty"`
	Account  string `json:"account,omitempty"`
	IsHub    bool   `json:"hub,omitempty"`
	Gateway  string `json:"gateway,omitempty"`

	// Set by login.connect.
	Signature      string `json:"sig,omitempty"`
	ProxySignature string `json:"proxy_sig,omitempty"`
	Verbose        bool   `json:"verbose"`
	Headers        bool   `json:"headers"`
	Name           string `json:"name,omitempty"`
	Lang           string `json:"lang,omitempty"`
	Version        string `json:"version,omitempty"`
	Protocol       int    `json:"protocol,omitempty"`
	ServerID       string `json:"server_id,omitempty"`
	Cluster        string `json:"cluster,omitempty"`
	RemoteAccount  string `json:"remote_account,omitempty"`
}

// transport says when a peer starts TLS.
type transport int

const (
	noTLS      transport = iota
	usualTLS             // before or after INFO, as the kind of listener has it by default
	tlsFirst             // before INFO
	neverWaits           // no TLS, and CONNECT is sent without waiting for INFO
)

// login is what a peer presents.
type login struct {
	name          string
	options       connectOptions
	signer, proxy *key   // they sign the nonce
	cookie        string // for WebSocket
	transport     transport
	cert          string
	poseAs        kind     // send the CONNECT of this kind of peer
	pingsFirst    bool     // exchange PING and PONG before CONNECT
	before, after string   // operations before CONNECT, and after the login
	response      response // of the callout service
	mayTimeOut    bool     // the refusal may be the server's timeout
}

// The outcomes of a login that is not admitted. One that is admitted reads "in ACCOUNT as USER, restricted".
const (
	refused   = "refused"
	silence   = "silence"
	notListed = "open but not listed"
)

// shortestTimeout is below each timeout that a server has for a login.
const shortestTimeout = time.Second

// attempt logs in, and tells whether the peer is admitted, as whom, and with which rights. A refusal that took so long
// that it may be the server's timeout on a busy machine says nothing about the credentials, and does not count.
func (n *node) attempt(l listener, in login) (outcome string) {
	for range 3 {
		began := time.Now()
		outcome = n.attemptOnce(l, in)
		if outcome != refused || in.mayTimeOut || time.Since(began) < shortestTimeout {
			break
		}
	}
	if strings.HasPrefix(outcome, silence) {
		n.t.Fatalf("%s, %s: neither admitted nor refused", l.name, in.name)
	}
	return outcome
}

func (n *node) attemptOnce(l listener, in login) string {
	var c net.Conn
	if l.isInProcess {
		c = testutil.Must(n.embedded.InProcessConn())
	} else {
		c = n.dial(cmp.Or(l.port, n.name))
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(waitTimeout))
	if in.transport == tlsFirst || (in.transport == usualTLS && !l.sendsInfoBeforeTLS()) {
		c = tls.Client(c, n.certs.clientConfig(in.cert))
	}
	var err error
	if l.path != "" {
		c, err = upgrade(c, l.path, in.cookie)
	}
	switch {
	case err != nil:
		return endOf(err)
	case l.kind == kindMQTT:
		return n.attemptMQTT(c, l, in)
	}
	return n.attemptNATS(newWire(c), l, in)
}

func (n *node) attemptNATS(w *wire, l listener, in login) string {
	var nonce string
	var err error
	if in.transport != neverWaits {
		nonce, err = w.readNonce()
	}
	if err == nil && in.transport == usualTLS && l.sendsInfoBeforeTLS() {
		w = newWire(tls.Client(w.Conn, n.certs.clientConfig(in.cert)))
	}
	if err == nil && in.pingsFirst {
		_, err = w.exchange("")
	}
	if err != nil {
		return endOf(err)
	}
	id := newID()
	greeting, err := w.exchange(in.before + in.connect(l, id, nonce))
	if err != nil {
		return endOf(err)
	}
	if in.after != "" {
		_, err = w.exchange(in.after)
	}
	if err != nil {
		return endOf(err) + " at the second"
	}
	switch l.kind {
	case kindClient:
		return n.judgeClient(w, id, in)
	case kindLeaf:
		return n.judgeLeaf(w, greeting)
	}
	return n.judgeServer(w, l, id)
}

// connect returns the CONNECT of a peer with the given name, and the INFO that follows on a route or gateway.
func (in login) connect(l listener, id, nonce string) string {
	o := in.options
	o.Name, o.Headers = id, true
	if in.signer != nil {
		o.Signature = in.signer.sign(nonce)
	}
	if in.proxy != nil {
		o.ProxySignature = in.proxy.sign(nonce)
	}
	switch cmp.Or(in.poseAs, l.kind) {
	case kindClient:
		o.Lang, o.Version = "go", "1.0.0"
		o.Protocol = 1
	case kindLeaf:
		o.ServerID, o.Cluster = id, id
		o.Version, o.RemoteAccount = "2.15.4", "$G"
	case kindRoute:
		o.Cluster = "C"
	case kindGateway:
		o.Gateway = cmp.Or(o.Gateway, "D")
	}
	if in.poseAs != "" || !l.joinsServers() {
		return controlLine("CONNECT", o)
	}
	info := map[string]any{"server_id": id, "server_name": id, "headers": true, "proto": 1}
	if l.kind == kindRoute {
		info["cluster"] = o.Cluster
	} else {
		info["gateway"] = o.Gateway
	}
	return controlLine("CONNECT", o) + controlLine("INFO", info)
}

func (n *node) judgeClient(w *wire, id string, in login) string {
	lines, err := w.exchange("SUB secret.x 1\r\nPUB secret.x 0\r\n\r\n")
	if err != nil {
		return endOf(err)
	}
	return n.identify(id, in) + restriction(len(firstArguments(lines, "-ERR")) > 0)
}

// judgeLeaf takes the rights of a leafnode from the INFO in which the server tells them.
func (n *node) judgeLeaf(w *wire, greeting []string) string {
	lines, err := w.exchange("")
	if err != nil {
		return endOf(err)
	}
	isRestricted := slices.ContainsFunc(append(greeting, lines...), func(line string) bool {
		return strings.HasPrefix(line, "INFO ") && strings.Contains(line, "secret")
	})
	for _, leaf := range n.leafnodes() {
		if leaf.Port == w.LocalAddr().(*net.TCPAddr).Port {
			return "in " + stableName(leaf.Account) + restriction(isRestricted)
		}
	}
	return unlisted(w)
}

func (n *node) judgeServer(w *wire, l listener, id string) string {
	if strings.Contains(string(n.page("/"+string(l.kind)+"z")), `"`+id+`"`) {
		return "in"
	}
	return unlisted(w)
}

// unlisted returns the outcome for a connection that monitoring does not list.
func unlisted(w *wire) string {
	_, err := w.exchange("")
	if err != nil {
		return endOf(err)
	}
	return notListed
}

// attemptMQTT sends a token or a JWT as the password, with any user name.
func (n *node) attemptMQTT(c net.Conn, l listener, in login) string {
	o := harness.MQTTOptions{Version: l.mqttVersion, ID: newID(), User: in.options.User}
	o.Password = cmp.Or(in.options.Password, in.options.Token, in.options.JWT)
	if o.Password != "" {
		o.User = cmp.Or(o.User, "any")
	}
	device, err := harness.HandshakeMQTT(c, o)
	if err != nil {
		return endOf(err)
	}
	if device.Connack.Code != 0 {
		return refused
	}
	device.Send(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "secret/x"})
	suback, err := device.Expect(harness.MQTTSuback)
	if err != nil {
		return endOf(err) + " at SUBSCRIBE"
	}
	return n.identify(o.ID, in) + restriction(suback.Code >= 0x80)
}

// identify returns the account and the user of a client. Monitoring may repeat a claimed name that the server has not
// used, so the user is named only if the peer has claimed nothing else.
func (n *node) identify(id string, in login) string {
	for _, c := range n.clients() {
		if c.Name != id && c.MQTTClient != id {
			continue
		}
		outcome := "in " + stableName(cmp.Or(c.Account, "$G"))
		claimsMore := in.options.Nkey != "" || in.options.Token != ""
		if !claimsMore && slices.Contains([]string{"alice", "bob", "sys", "wes", "mia", "auth", grantedName}, c.User) {
			outcome += " as " + c.User
		}
		return outcome
	}
	return notListed
}

func restriction(isRestricted bool) string { return choose(isRestricted, ", restricted", "") }

// endOf returns the outcome for a connection on which reading has failed.
func endOf(err error) string { return choose(errors.Is(err, os.ErrDeadlineExceeded), silence, refused) }
