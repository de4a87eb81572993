package core

import (
	"testing"

	"github.com/midge-nats/midge/protocol"
)

// A client with a custom Format receives its messages in that format, including consecutive messages to one subject (a
// burst).
func TestFormatOfAnotherProtocol(t *testing.T) {
	b := newBench(t)
	from, to := b.join(KindClient, ""), b.join(KindClient, "")
	to.SetFormat(func(dst, subject []byte, _ string, _ []byte, m *Msg, _ bool) (line, rest []byte, size int) {
		payload := m.Payload()
		return append(append(dst, subject...), '='), append(payload[:len(payload):len(payload)], ';'), len(payload)
	})
	to.sub("a 1")
	from.peer.Parser.MaxPayload = -1
	for _, text := range []string{"x", "yy", "zzz"} {
		input := []byte("PUB a " + string(rune('0'+len(text))) + "\r\n" + text + "\r\n")
		if from.Publisher().extendBurst(&from.peer.Parser, input) > 0 {
			continue
		}
		from.Publisher().endBurst()
		m := from.Publisher().Push()
		op, _, err := from.peer.Parser.Next(input)
		if op != protocol.OpPub || err != nil {
			t.Fatal(op, err)
		}
		p := &from.peer.Parser
		m.Account, m.Subject, m.Wire, m.SizeText = from.Account(), p.Subject, p.Wire, p.SizeText
		from.Publisher().Publish(m)
		from.Publisher().StartBurst(m, p.Lead())
		from.Publisher().Pop()
	}
	from.Publisher().EndBatch()
	b.awaitWrites()
	if got := string(to.sock.take()); got != "a=x;a=yy;a=zzz;" {
		t.Errorf("got %q", got)
	}
	if s := to.Stats(); s.Out != (Traffic{Msgs: 3, Bytes: 6}) {
		t.Errorf("counted %+v", s.Out)
	}
}
