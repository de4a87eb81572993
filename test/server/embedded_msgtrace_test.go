package server_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// The types hold all of a trace message that has each type of event. [E-11]
func TestMsgTraceTypes(t *testing.T) {
	c := test.NewServer(t, test.WithConfig(`accounts {
		A { users: [{user: a, password: x}], mappings { in: mapped }, exports: [{stream: mapped}], imports: [{service: {account: B, subject: served}, to: mapped}] }
		B { users: [{user: b, password: x}], jetstream: true, exports: [{service: served, allow_trace: true}], imports: [{stream: {account: A, subject: mapped}, to: copy, allow_trace: true}] }
	}`))
	a, b := harness.ConnectTo(t, c.URL(), nats.UserInfo("a", "x")), harness.ConnectTo(t, c.URL(), nats.UserInfo("b", "x"))
	harness.Request(t, b, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["served"],"storage":"memory"}`)
	harness.QueueSubscribe(t, b, "copy", "workers")
	traces := harness.Subscribe(t, a, "traces")
	harness.PublishMsg(t, a, &nats.Msg{Subject: "in", Header: nats.Header{server.MsgTraceDest: {"traces"}, server.MsgTraceOnly: {"true"}}})
	text := harness.Next(t, traces).Data

	var m *server.MsgTraceEvent
	if err := json.Unmarshal(text, &m); err != nil {
		t.Fatal(err)
	}
	if len(m.Events) != 6 {
		t.Fatalf("want one event of each type: %s", text)
	}
	got := []any{
		nats.Header(m.Request.Header).Get(server.MsgTraceDest), m.Ingress().Kind, m.Ingress().Subject, m.SubjectMapping().MappedTo,
		m.StreamExports()[0].To, m.ServiceImports()[0].To, m.JetStream().Stream, m.Egresses()[0].Queue,
	}
	if want := []any{"traces", server.CLIENT, "in", "mapped", "copy", "served", "S", "workers"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	again, err := json.Marshal(m)
	var sent, kept any
	if err != nil || json.Unmarshal(text, &sent) != nil || json.Unmarshal(again, &kept) != nil || !reflect.DeepEqual(sent, kept) {
		t.Errorf("%s\nhas become\n%s (%v)", text, again, err)
	}
}

// Whatever decodes has only events of the known types.
func FuzzMsgTraceEvent(f *testing.F) {
	f.Add(`{"events":[{"type":"in","kind":1},null,{"type":"later"},{"type":"eg","hop":"1"}]}`)
	f.Add(`{"events":null}`)
	f.Fuzz(func(t *testing.T, text string) {
		var m server.MsgTraceEvent
		if json.Unmarshal([]byte(text), &m) != nil {
			return
		}
		if in := m.Ingress(); in != nil && in.Type != server.MsgTraceIngressType {
			t.Errorf("the ingress is %+v", in)
		}
		for _, e := range m.Events {
			if e == nil {
				t.Error("a nil event")
			}
		}
	})
}
