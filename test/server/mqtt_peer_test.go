package server_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// sharedAPI lets the JetStream API of a server without accounts cross its leafnode connections.
const sharedAPI = "default_js_domain: {\"$G\": \"\"}\n"

// peer is a leafnode that a test controls. Unlike a client, it takes part in the traffic between MQTT and its streams,
// as far as its permissions allow.
type peer struct {
	t    *testing.T
	wire *harness.Wire
}

// connectPeer connects a peer without a user, which subscribes to the given subjects.
func connectPeer(t *testing.T, srv harness.Server, subjects ...string) *peer {
	t.Helper()
	return connectPeerWith(t, srv, "", subjects...)
}

// connectPeerWith is like connectPeer. fields has further members of the CONNECT, each after a comma.
func connectPeerWith(t *testing.T, srv harness.Server, fields string, subjects ...string) *peer {
	t.Helper()
	p := &peer{t, harness.OpenLeaf(t, srv)}
	p.wire.Send(t, `CONNECT {"name":"peer","headers":true`+fields+"}|")
	for _, subject := range subjects {
		p.wire.Send(t, "LS+ "+subject+"|")
	}
	p.received()
	return p
}

// send publishes a message. subjects has the subject and perhaps a reply subject, and each header is "name:value".
func (p *peer) send(subjects, payload string, headers ...string) {
	p.t.Helper()
	block := "NATS/1.0\r\n" + strings.Join(append(headers, "\r\n"), "\r\n")
	p.wire.SendBytes(p.t, fmt.Appendf(nil, "HMSG %s %d %d\r\n%s%s\r\n", subjects, len(block), len(block)+len(payload), block, payload))
}

// store writes a message to a stream as a server would, and returns the stream's response.
func (p *peer) store(subject, payload string, headers ...string) []byte {
	p.t.Helper()
	p.wire.Send(p.t, "LS+ $MQTT.inbox.peer|")
	p.send(subject+" $MQTT.inbox.peer", payload, headers...)
	return []byte(p.next())
}

// read returns the next control line, and the content if that line begins a message.
func (p *peer) read() (line, content string, isMsg bool) {
	p.t.Helper()
	line, ok := p.wire.ReadLine(p.t)
	if !ok {
		p.t.Fatal("the server has closed the leafnode connection")
	}
	if !strings.HasPrefix(line, "LMSG ") && !strings.HasPrefix(line, "HMSG ") {
		return line, "", false
	}
	size := must(strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:]))
	return line, string(p.wire.ReadBytes(p.t, size+len("\r\n"))[:size]), true
}

// next returns the header block and payload of the next message.
func (p *peer) next() string {
	p.t.Helper()
	for {
		if _, content, isMsg := p.read(); isMsg {
			return content
		}
	}
}

// received returns the contents of the messages that the server sends before it has handled all of the peer's input.
func (p *peer) received() (contents []string) {
	p.t.Helper()
	p.wire.Send(p.t, "PING|")
	for {
		switch line, content, isMsg := p.read(); {
		case isMsg:
			contents = append(contents, content)
		case line == "PONG":
			return contents
		}
	}
}
