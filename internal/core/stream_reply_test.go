package core

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/protocol"
)

// If a message from a link has a JetStream ack subject as its reply, the part after "@" becomes the subject that
// clients see. This also holds if the reply has a gateway prefix. [R-39] [G-35]
func TestReplyOfStreamNamesTheSubject(t *testing.T) {
	const ack = "$JS.ACK.S.D.1.2.3.4.5"
	for reply, want := range map[string][2]string{
		"":                                    {"", ""},
		"inbox@js.x":                          {"inbox@js.x", ""},
		ack:                                   {ack, ""},
		ack + "@js.x":                         {ack, "js.x"},
		ack + "@js@x":                         {ack, "js@x"},
		ack + "@":                             {ack + "@", ""},
		"$JS.ACK.S.D.1.2.3@js.x":              {"$JS.ACK.S.D.1.2.3@js.x", ""},
		"$JS.ACK.S@1.D@x.1.2.3.4.5@js.x":      {"$JS.ACK.S@1.D@x.1.2.3.4.5", "js.x"},
		"_GR_.abcdef.ghijkl." + ack:           {"_GR_.abcdef.ghijkl." + ack, ""},
		"_GR_.abcdef.ghijkl.i.8@js.x":         {"_GR_.abcdef.ghijkl.i.8@js.x", ""},
		"_GR_.abcdef.ghijkl." + ack + "@js.x": {"_GR_.abcdef.ghijkl." + ack, "js.x"},
		"$JS.ACK":                             {"$JS.ACK", ""}, "$": {"$", ""}, "_GR_.": {"_GR_.", ""},
	} {
		m := new(Msg)
		m.SetReply([]byte(reply))
		if string(m.Reply) != want[0] || string(m.DeliverSubject) != want[1] {
			t.Errorf("%q is the reply %q and shows %q, want %q", reply, m.Reply, m.DeliverSubject, want)
		}
	}
}

// A JetStream delivery is sent over a link on the consumer's deliver subject, with the stored subject appended to its
// reply. Local clients see the stored subject. [R-39] [route.md 12.6]
func TestStreamMessageOnLinks(t *testing.T) {
	b := newBench(t)
	client, route := b.join(KindClient, ""), b.join(KindRoute, "")
	route.ConfigureAsLink(protocol.AppendRouteMsg, true, true)
	client.sub("deliver 1")
	if err := route.AddInterest(b.broker.Account(GlobalAccount), []byte("deliver"), nil, nil, []byte("k"), 1); err != nil {
		t.Fatal(err)
	}
	p := b.broker.NewPublisher(KindJetStream)
	send := func() {
		m := p.PushFrame()
		m.Account = b.broker.Account(GlobalAccount)
		m.Subject = []byte("deliver")
		m.DeliverSubject = []byte("stored")
		m.Reply = []byte("$JS.ACK.S.D.1.2.3.4.5")
		m.Wire = []byte("x\r\n")
		m.SizeText = []byte("1")
		if !p.Publish(m) {
			t.Error("nobody took it")
		}
		p.PopFrame()
		p.EndBatch()
	}
	send()
	b.awaitWrites()
	if got, want := string(client.sock.take()), "MSG stored 1 $JS.ACK.S.D.1.2.3.4.5 1\r\nx\r\n"; got != want {
		t.Errorf("the client got %q, want %q", got, want)
	}
	if got, want := string(route.sock.take()), "RMSG $G deliver $JS.ACK.S.D.1.2.3.4.5@stored 1\r\nx\r\n"; got != want {
		t.Errorf("the route got %q, want %q", got, want)
	}
	reply := []byte("$JS.ACK.S.D.1.2.3.4.5@" + strings.Repeat("s", 40))
	m := new(Msg)
	if n := testing.AllocsPerRun(100, func() { m.SetReply(reply) }); n != 0 {
		t.Errorf("reading a reply allocates %v times", n)
	}
}
