package core

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// importService makes account IMP import a service of account EXP.
func (b *bench) importService(subj, local string, e *Export) {
	b.t.Helper()
	b.importInto("IMP", "EXP", subj, local, e)
}

func (b *bench) importInto(importer, exporter, subj, local string, e *Export) {
	b.t.Helper()
	e.Subject, e.IsService = subj, true
	im, err := NewServiceImport(b.broker.Account(exporter), subj, local, false, e)
	if err != nil {
		b.t.Fatal(err)
	}
	if err := b.broker.Account(importer).SetServiceImports([]*ServiceImport{im}); err != nil {
		b.t.Fatal(err)
	}
}

// sendRequest sends a request and returns it as the client svc received it: its reply subject, and the request in the
// form "subject header payload".
func (m *benchConn) sendRequest(svc *benchConn, subj, reply string) (inbox, request string) {
	m.bench.t.Helper()
	m.pubInBatch(subj, reply, "ask")
	m.Publisher().EndBatch()
	m.bench.awaitWrites()
	text := string(svc.sock.take())
	line, body, ok := strings.Cut(text, crlf)
	if !ok {
		return "", ""
	}
	f := strings.Fields(line)
	if len(f) == 6 {
		inbox = f[3]
	}
	return inbox, f[1] + " " + strings.ReplaceAll(strings.TrimSuffix(body, crlf), crlf, "|")
}

// A request arrives in the exporting account with the service's subject and a generated reply subject. The response is
// delivered once, to the requester's own reply subject.
func TestServiceRequest(t *testing.T) {
	b := newBench(t)
	b.importService("svc.*", "my.*", new(Export))
	svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
	svc.sub("svc.> 1")
	asker.sub("inbox.* 2")
	inbox, request := asker.sendRequest(svc, "my.add", "inbox.1")
	if !strings.HasPrefix(inbox, "_R_.") || len(inbox) != len("_R_.123456.123456") {
		t.Errorf("reply subject %q", inbox)
	}
	if want := `svc.add NATS/1.0|Nats-Request-Info: {"acc":"IMP"}||ask`; request != want {
		t.Errorf("the service got %q, want %q", request, want)
	}
	if n := svc.Account().PendingResponses(); n != 1 {
		t.Errorf("%d responses are awaited", n)
	}
	if !svc.pub(inbox, "response") || svc.pub(inbox, "again") {
		t.Error("one response should pass, and one only")
	}
	asker.expectReceived("2 inbox.1 response")
	if n := svc.Account().PendingResponses(); n != 0 {
		t.Errorf("%d responses are awaited", n)
	}
}

// If the service has no subscriber, the request counts as not delivered and no response is awaited.
func TestServiceWithoutResponder(t *testing.T) {
	b := newBench(t)
	b.importService("svc", "", new(Export))
	asker := b.join(KindClient, "IMP")
	if asker.pubInBatch("svc", "inbox", "ask") {
		t.Error("delivered")
	}
	if n := b.broker.Account("EXP").PendingResponses(); n != 0 {
		t.Errorf("%d responses are awaited", n)
	}
}

// A streamed response continues until an empty message arrives. Each message restarts the response threshold.
func TestServiceStreamOfResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.importService("svc", "", &Export{Response: ResponseStream, ResponseThreshold: time.Second})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		svc.sub("svc 1")
		asker.sub("inbox 2")
		inbox, _ := asker.sendRequest(svc, "svc", "inbox")
		for range 5 {
			advanceClock(900 * time.Millisecond)
			svc.pub(inbox, "chunk")
		}
		p := svc.Publisher()
		m := p.PushFrame()
		m.Account, m.Subject = svc.Account(), []byte(inbox)
		m.SetContent([]byte("NATS/1.0\r\nState: busy\r\n\r\n"), nil)
		if !p.Publish(m) {
			t.Error("a response of headers was not delivered")
		}
		p.PopFrame()
		svc.pub(inbox, "")
		if svc.pub(inbox, "late") {
			t.Error("a response behind the last")
		}
		if got := fmt.Sprint(asker.takeReceived()); got !=
			"[2 inbox chunk 2 inbox chunk 2 inbox chunk 2 inbox chunk 2 inbox chunk 2 inbox NATS/1.0\r\nState: busy\r\n\r\n 2 inbox ]" {
			t.Errorf("got %s", got)
		}
	})
}

// A response is not delivered after the export's response threshold, two minutes by default. Each export's threshold
// applies independently of the others.
func TestServiceThreshold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.importService("slow", "", new(Export))
		b.importInto("IMP2", "EXP", "fast", "", &Export{ResponseThreshold: time.Second})
		svc := b.join(KindClient, "EXP")
		asker := b.join(KindClient, "IMP")
		hasty := b.join(KindClient, "IMP2")
		svc.sub("> 1")
		slow, _ := asker.sendRequest(svc, "slow", "inbox")
		fast, _ := hasty.sendRequest(svc, "fast", "inbox")
		advanceClock(1100 * time.Millisecond)
		if n := svc.Account().PendingResponses(); n != 1 {
			t.Errorf("%d responses are awaited after a second", n)
		}
		svc.pub(fast, "late")
		advanceClock(2 * time.Minute)
		svc.pub(slow, "late")
		if n := svc.Account().PendingResponses(); n != 0 {
			t.Errorf("%d responses are awaited after two minutes", n)
		}
		asker.expectReceived()
		hasty.expectReceived()
	})
}

// A response after the threshold is dropped, however late the timer is.
func TestServiceThresholdNeedsNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.importService("svc", "", &Export{ResponseThreshold: time.Second})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		svc.sub("svc 1")
		reply, _ := asker.sendRequest(svc, "svc", "inbox")
		svc.Account().responseTable().stop()
		advanceClock(1100 * time.Millisecond)
		svc.pub(reply, "late")
		asker.expectReceived()
	})
}

// A JetStream ack subject is kept as the reply subject across the import. A Nats-Request-Info header that the client
// has set is overwritten.
func TestServiceHeaders(t *testing.T) {
	b := newBench(t)
	b.importService("svc", "", new(Export))
	svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
	svc.sub("svc 1")
	if inbox, _ := asker.sendRequest(svc, "svc", "$JS.ACK.x"); inbox != "$JS.ACK.x" {
		t.Errorf("reply %q", inbox)
	}
	p := asker.Publisher()
	m := p.PushFrame()
	m.Account, m.Subject = asker.Account(), []byte("svc")
	m.SetContent([]byte("NATS/1.0\r\nA: b\r\nNats-Request-Info: {\"acc\":\"ROOT\"}\r\n\r\n"), []byte("ask"))
	p.Publish(m)
	p.PopFrame()
	p.EndBatch()
	if got := svc.takeReceived(); len(got) != 1 || got[0] != "1 svc NATS/1.0\r\nA: b\r\nNats-Request-Info: {\"acc\":\"IMP\"}\r\n\r\nask" {
		t.Errorf("the service got %q", got)
	}
}

// A chain of imports forwards the request and returns the response. The final service learns the requester's account
// and the account that forwarded the request.
func TestServiceChain(t *testing.T) {
	b := newBench(t)
	b.importInto("B", "A", "svc.a", "svc.b", new(Export))
	b.importInto("C", "B", "svc.b", "svc.c", new(Export))
	svc, asker := b.join(KindClient, "A"), b.join(KindClient, "C")
	svc.sub("svc.* 1")
	asker.sub("inbox 2")
	inbox, request := asker.sendRequest(svc, "svc.c", "inbox")
	if want := `svc.a NATS/1.0|Nats-Request-Info: {"acc":"C","svc":"B"}||ask`; request != want {
		t.Errorf("the service got %q, want %q", request, want)
	}
	if !svc.pub(inbox, "response") {
		t.Error("the response was not delivered")
	}
	asker.expectReceived("2 inbox response")
	for _, name := range []string{"A", "B"} {
		if n := b.broker.Account(name).PendingResponses(); n != 0 {
			t.Errorf("%s waits for %d responses", name, n)
		}
	}
}

// If imports form a cycle, a request is delivered in each account on the way, and stops when it returns to where it
// began.
func TestServiceCycle(t *testing.T) {
	b := newBench(t)
	b.importInto("A", "B", "x", "", new(Export))
	b.importInto("B", "A", "x", "", new(Export))
	one, two := b.join(KindClient, "A"), b.join(KindClient, "B")
	one.sub("x 1")
	two.sub("x 2")
	if !one.pub("x", "m") {
		t.Error("not delivered")
	}
	if got := two.takeReceived(); len(got) != 1 {
		t.Errorf("B got %q", got)
	}
	if n := len(one.takeReceived()); n == 0 || n > 2 {
		t.Errorf("A got %d", n)
	}
}

// A service import is not applied to a request from a route or gateway, because the server that first received the
// request has already applied it.
func TestServiceCrossesAtOrigin(t *testing.T) {
	for from := range kindCount {
		b := newBench(t)
		b.importService("svc", "", new(Export))
		svc := b.join(KindClient, "EXP")
		svc.sub("svc 1")
		b.join(from, "IMP").pub("svc", "ask")
		if got, want := len(svc.takeReceived()) == 1, from.IsOfferedToGateways(); got != want {
			t.Errorf("from %v: crossed %v", from, got)
		}
	}
}

// A reload keeps unchanged service imports as they are, and removes or adds the others.
func TestServiceImportsChange(t *testing.T) {
	b := newBench(t)
	acc, exp := b.broker.Account("IMP"), b.broker.Account("EXP")
	make1 := func(subj, local string) *ServiceImport {
		im, err := NewServiceImport(exp, subj, local, false, &Export{Subject: subj, IsService: true})
		if err != nil {
			t.Fatal(err)
		}
		return im
	}
	set := func(list ...*ServiceImport) []*ServiceImport {
		if err := acc.SetServiceImports(list); err != nil {
			t.Fatal(err)
		}
		return acc.ServiceImports()
	}
	first := set(make1("a", ""), make1("b", "c"))
	second := set(make1("b", "c"), make1("d", ""))
	if len(second) != 2 || second[0] != first[1] || second[1] == first[0] {
		t.Error("an import that stays was recreated, or one that is new was not")
	}
	for subj, want := range map[string]bool{"a": false, "b": false, "c": true, "d": true} {
		if acc.HasInterest([]byte(subj)) != want {
			t.Errorf("interest in %s: %v", subj, !want)
		}
	}
	set()
	if acc.SubscriptionCount() != 0 {
		t.Errorf("%d subscriptions are left", acc.SubscriptionCount())
	}
	if _, err := NewServiceImport(exp, "a.*", "b", false, new(Export)); err == nil {
		t.Error("a wildcard without a place was taken")
	}
}
