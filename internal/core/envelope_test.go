package core

import (
	"bytes"
	"encoding/base64"
	"reflect"
	"testing"
)

func newLink(kind Kind, hasEnvelopes bool) *Conn {
	c := new(Conn)
	c.kind.Store(uint32(kind))
	c.SetPeerIsMidge(hasEnvelopes)
	c.publisher.init(nil, c, kind)
	return c
}

// namesFor returns the queue group names that a link is sent for e.
func namesFor(e envelope, hasEnvelopes bool) [][]byte {
	target := linkTarget{conn: newLink(KindRoute, hasEnvelopes)}
	target.addNamesFor(&e)
	return target.queues
}

var fullEnvelope = envelope{
	linkMetadata: linkMetadata{intent: IntentSourcing, role: positionWritten},
	position:     StreamPosition{1, 2, 3, 0},
	marks:        "\x03\x10\x01\x01\x24\x03abc\x031.2\x04span" + "\x04\x0a\x00\x00\x01\x03def\x013\x00" + "\x05\x01\x23",
}

// Everything travels in one name, and only between servers that have announced envelopes. [P-31]
func TestEnvelopeFormat(t *testing.T) {
	const want = "$_M:AQEEAhlXAAAAAAAAAAEAAAAAAAAAAgAAAAAAAAADAxABASQDYWJjAzEuMgRzcGFuBAoAAAEDZGVmATMABQEj"
	names := namesFor(fullEnvelope, true)
	if got := string(bytes.Join(names, []byte(" "))); got != want {
		t.Errorf("sent %s, want %s", got, want)
	}
	if got := newLink(KindRoute, true).readEnvelope(append(names, []byte("workers"))); !reflect.DeepEqual(got, fullEnvelope) {
		t.Errorf("the envelope is read as %+v", got)
	}
	if got := newLink(KindRoute, false).readEnvelope(names); got != (envelope{}) {
		t.Errorf("a queue group of nats-server is read as %+v", got)
	}
	if names := namesFor(fullEnvelope, false); len(names) > 0 {
		t.Errorf("nats-server is sent %q", names)
	}
}

// Unknown fields are skipped, and no envelope gives a message more rights than the sender can name. [P-31]
func TestUnusualEnvelopes(t *testing.T) {
	for fields, want := range map[string]PublishIntent{
		"\x63\x02ab\x01\x02\x03?":                        IntentFlowControl,
		string([]byte{tagIntent, 1, byte(IntentServer)}): IntentUserSubject,
		"\x01\x01\xff":                                   IntentUserSubject,
		"\x01\x01\x07\x02\x7f":                           IntentUserSubject,
		"\x01\x00\x02\x01W\x03\x00":                      intentPeer,
	} {
		got := decodeEnvelope(base64.RawURLEncoding.AppendEncode([]byte(envelopePrefix), []byte(fields)))
		if got != (envelope{linkMetadata: linkMetadata{intent: want}}) {
			t.Errorf("%q is read as %+v, want only the intent %d", fields, got, want)
		}
	}
}

func TestSubscribersForgeNoEnvelope(t *testing.T) {
	b := newBench(t)
	name := namesFor(fullEnvelope, true)[0]
	if err := b.join(KindClient, "A").Subscribe([]byte("a"), name, []byte("1")); err == nil {
		t.Error("a client has joined the queue group")
	}
	acc := b.broker.Account("A")
	if err := b.join(KindLeafHub, "A").AddInterest(acc, []byte("a"), name, nil, []byte("key"), 1); err != nil || acc.HasInterest([]byte("a")) {
		t.Errorf("a leafnode has joined the queue group, or is refused with %v", err)
	}
}

// A stream position crosses a route or gateway unchanged and without an allocation. It is neither sent to nor accepted
// from a leafnode. [JC-83]
func TestPositionOnLinks(t *testing.T) {
	sent := &Msg{linkMetadata: linkMetadata{role: positionNeeded}, position: StreamPosition{StreamKey("A", []byte("S")), -1, LatestPosition, 7}}
	for _, kind := range []Kind{KindRoute, KindGateway, KindLeafHub, KindLeafSpoke} {
		route := &linkTarget{conn: newLink(KindRoute, true)}
		target := &linkTarget{conn: newLink(kind, true)}
		got := new(Msg)
		allocs := testing.AllocsPerRun(10, func() {
			route.queues = route.queues[:0]
			target.queues = target.queues[:0]
			got.linkMetadata = linkMetadata{}
			route.addEnvelope(sent)
			target.addEnvelope(sent)
			target.conn.publisher.DecodeQueueNames(got, route.queues)
			StreamKey("A", []byte("S"))
		})
		passes := !kind.IsLeafnode()
		if (got.MinReadPosition() == sent.position) != passes || (len(target.queues) == 1) != passes || allocs != 0 {
			t.Errorf("%v: sends %q, reads %v, %v allocations", kind, target.queues, got.MinReadPosition(), allocs)
		}
	}
}

// That a message has come by a route does not make it a server's. Only a server that cannot say so is believed. [P-32]
func TestStateTrafficByRoute(t *testing.T) {
	for _, c := range []struct {
		hasEnvelopes bool
		intent       PublishIntent
		reaches      string // the initials of the subjects below
	}{
		{true, intentPeer, ""},
		{true, IntentUserSubject, ""},
		{true, IntentState, "mc"},
		{true, intentStateResponse, "i"},
		{false, intentPeer, "mi"},
	} {
		b := newBench(t)
		route := b.join(KindRoute, "A")
		acc := b.broker.Account("A")
		got := ""
		route.SetPeerIsMidge(c.hasEnvelopes)
		for _, subj := range []string{"$MQTT.msgs.a", "$MQTT.connect._", "$MQTT.inbox.a"} {
			if _, err := acc.AddHandler(subj, "", func(*Publisher, *Subscription, *Msg) bool { got += subj[6:7]; return true }); err != nil {
				t.Fatal(err)
			}
			p := route.Publisher()
			m := p.PushFrame()
			m.Account, m.Subject = acc, []byte(subj)
			m.SetContent(nil, nil)
			p.DecodeQueueNames(m, namesFor(envelope{linkMetadata: linkMetadata{intent: c.intent}}, c.hasEnvelopes))
			p.Publish(m)
			p.PopFrame()
		}
		if got != c.reaches {
			t.Errorf("%+v reaches %q", c, got)
		}
	}
}

// Whatever a link sends, the result can be passed on in an envelope without a change.
func FuzzEnvelope(f *testing.F) {
	f.Add(bytes.Join(namesFor(fullEnvelope, true), []byte(" ")))
	for tag := range byte(32) {
		f.Add(base64.RawURLEncoding.AppendEncode([]byte(envelopePrefix), []byte{tag, 1, 1}))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		e := newLink(KindRoute, true).readEnvelope(bytes.Fields(line))
		// These are for the receiving server alone.
		e.authUsers = ""
		e.kept = ""
		e.scope = ""
		e.sender = ""
		e.parentSpan = ""
		if again := decodeEnvelope(e.appendName(nil)); !reflect.DeepEqual(again, e) || e.intent == IntentServer {
			t.Errorf("%+v became %+v", e, again)
		}
	})
}
