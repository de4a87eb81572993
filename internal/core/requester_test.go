package core

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// importWithShare makes importer import the service "svc" from exporter, with the given value of the import's Share
// option.
func (b *bench) importWithShare(importer, exporter string, importWithShare bool) {
	b.t.Helper()
	im, err := NewServiceImport(b.broker.Account(exporter), "svc", "", importWithShare, &Export{Subject: "svc", IsService: true})
	if err != nil {
		b.t.Fatal(err)
	}
	if err := b.broker.Account(importer).SetServiceImports([]*ServiceImport{im}); err != nil {
		b.t.Fatal(err)
	}
}

// In a chain of two imports, the service gets the requester's details only if the requester's account shares them,
// regardless of the intermediate account's setting. A message from the server itself has no requester to describe.
//
func TestOnlyTheAskingAccountSharesItsUsers(t *testing.T) {
	for _, c := range []struct {
		asking, between bool
		want            string
	}{{false, true, `{"acc":"C","svc":"B"}`}, {true, false, `{user of C by B}`}, {true, true, `{user of C by B}`}, {false, false, `{"acc":"C","svc":"B"}`}} {
		b := newBench(t)
		b.broker.SetRequesterInfoFunc(func(c *Conn, service string) []byte {
			return []byte("{user of " + c.Account().name + " by " + service + "}")
		})
		b.importWithShare("C", "B", c.asking)
		b.importWithShare("B", "A", c.between)
		svc, asker := b.join(KindClient, "A"), b.join(KindClient, "C")
		svc.sub("svc 1")
		_, request := asker.sendRequest(svc, "svc", "inbox")
		if want := "svc NATS/1.0|Nats-Request-Info: " + c.want + "||ask"; request != want {
			t.Errorf("C shares %v, B %v: the service got %q, want %q", c.asking, c.between, request, want)
		}
		asker.Publisher().PublishInternal(asker.Account(), []byte("svc"), nil, nil, []byte("trace"))
		asker.Publisher().EndBatch()
		svc.expectReceived("1 svc NATS/1.0\r\nNats-Request-Info: {\"acc\":\"C\",\"svc\":\"B\"}\r\n\r\ntrace")
	}
}

// A client that alternates between imports is described once, and only to the services with which its account shares
// it.
func TestImportsShareTheRequestInfo(t *testing.T) {
	b, descriptions := newBench(t), 0
	b.broker.SetRequesterInfoFunc(func(*Conn, string) []byte { descriptions++; return []byte("{user}") })
	var imports []*ServiceImport
	for _, subj := range []string{"a", "b", "private"} {
		im, err := NewServiceImport(b.broker.Account("EXP"), subj, "", subj != "private", &Export{Subject: subj, IsService: true})
		if err != nil {
			t.Fatal(err)
		}
		imports = append(imports, im)
	}
	if err := b.broker.Account("IMP").SetServiceImports(imports); err != nil {
		t.Fatal(err)
	}
	svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
	svc.sub("* 1")
	for _, c := range [][2]string{{"a", "{user}"}, {"b", "{user}"}, {"a", "{user}"}, {"private", `{"acc":"IMP"}`}} {
		if _, got := asker.sendRequest(svc, c[0], "inbox"); got != c[0]+" NATS/1.0|Nats-Request-Info: "+c[1]+"||ask" {
			t.Errorf("the service got %q, want the requester %s", got, c[1])
		}
	}
	if descriptions != 1 {
		t.Errorf("the client was described %d times", descriptions)
	}
}

// The mappings of the requester's account apply to a response. If a mapping discards the response, it is not delivered.
//
func TestResponseIsMapped(t *testing.T) {
	b := newBench(t)
	b.importWithShare("IMP", "EXP", false)
	maps, err := subject.NewMappings([]subject.Mapping{
		{Source: "in.*", Dests: []subject.MappingDest{{Subject: "out.$1", Percent: 100}}},
		{Source: "lost", Dests: []subject.MappingDest{{Subject: "lost", Percent: 0}}},
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
	asker.Account().SetMappings(maps)
	svc.sub("svc 1")
	asker.sub("> 1")
	for reply, want := range map[string][]string{"in.7": {"1 out.7 ok"}, "other": {"1 other ok"}, "lost": nil} {
		inbox, _ := asker.sendRequest(svc, "svc", reply)
		_ = asker.takeReceived() // the request
		svc.pub(inbox, "ok")
		if got := asker.takeReceived(); !slices.Equal(got, want) {
			t.Errorf("reply subject %s: got %q, want %q", reply, got, want)
		}
	}
}
