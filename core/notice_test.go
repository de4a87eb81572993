package core

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/protocol"
)

func FuzzNotice(f *testing.F) {
	client := &ClientIdentity{Name: "mailer", User: "noack", Server: "hub"}
	f.Add([]byte((&ConsumerNotice{Kind: NoticeAckDropped, Subject: "$JS.ACK.S.c.1.2.3.4.5", Reason: "publish_denied", Client: client, Server: "hub"}).encode()))
	f.Add([]byte((&ConsumerNotice{Kind: NoticeReceived, Subject: "$JS.ACK._.hash.S.c.1.2.3.4.5", IsAtLink: true}).encode()))
	f.Add([]byte((&ConsumerNotice{Kind: NoticePullDenied, Subject: "$JS.API.CONSUMER.MSG.NEXT.S.c", IsForeign: true, hops: 2}).encode()))
	f.Add([]byte("MSG a 1 $JS.ACK.S.c.1.2.3.4.5 2\r\nhi\r\nLMSG a + b c 9"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for kind := range noticeKindCount {
			cutConsumerNames(kind, b)
			appendUnsentDeliveries(nil, b, kind == 0)
		}
		n := decodeNotice(b)
		if n == nil {
			return
		}
		if stream, consumer := n.Names(); stream == "" || consumer == "" {
			t.Errorf("%q names the stream %q and the consumer %q", n.Subject, stream, consumer)
		}
		e := envelope{notice: n.encode()}
		if again := decodeNotice([]byte(decodeEnvelope(e.appendName(nil)).notice)); !reflect.DeepEqual(again, n) {
			t.Errorf("%+v became %+v", n, again)
		}
	})
}

func TestNoticesAreRateLimited(t *testing.T) {
	acc, now := new(Account), mono.Now()
	names := []byte("S.c")
	if !acc.claimNotice(NoticeAckDropped, names, now) || !acc.claimNotice(NoticeDeliveryDropped, names, now) {
		t.Error("the first notice of a kind is held back")
	}
	if acc.claimNotice(NoticeAckDropped, names, now.Add(noticeInterval)-1) || !acc.claimNotice(NoticeAckDropped, names, now.Add(noticeInterval)) {
		t.Error("the next one does not wait for exactly one interval")
	}
	others := 0
	for i := range 2 * accountNoticeLimit.Burst {
		if acc.claimNotice(NoticeAckDropped, fmt.Appendf(nil, "S.c%d", i), now.Add(time.Hour)) {
			others++
		} else if i < accountNoticeLimit.Burst {
			t.Fatalf("consumer %d is held back by the others", i)
		}
	}
	if others != accountNoticeLimit.Burst {
		t.Errorf("an account has sent %d notices at once", others)
	}
}

const testAckSubject = "$JS.ACK.S.c.1.2.3.4.5"

// addConsumer subscribes like the consumer of testAckSubject, and returns a function that counts the notices it has had.
func (b *bench) addConsumer(acc *Account) (countNotices func() int) {
	if _, err := acc.AddHandler("$JS.API.CONSUMER.MSG.NEXT.S.c", "", func(*Publisher, *Subscription, *Msg) bool { return true }); err != nil {
		b.t.Fatal(err)
	}
	var mu sync.Mutex
	n := 0
	acc.SetNoticeHandler(func(*ConsumerNotice) {
		mu.Lock()
		defer mu.Unlock()
		n++
	})
	return func() int {
		b.awaitWrites()
		return n
	}
}

// joinLeafnode returns a leafnode connection, and a function that returns what was sent over it.
func (b *bench) joinLeafnode(account string, takesCalls bool) (*benchConn, func() string) {
	c := b.join(KindLeafHub, account)
	c.style = func(dst []byte, m *protocol.LinkMsg) []byte {
		n := decodeNotice([]byte(decodeEnvelope(m.Queues[0]).notice))
		return fmt.Appendf(dst, "%s %v %q\n", n.Subject, n.Client, n.Rule)
	}
	c.SetPeerEnvelopeSupport(true)
	c.SetPeerTakesCalls(takesCalls)
	return c, func() string {
		b.awaitWrites()
		return string(c.sock.take())
	}
}

// [I-3]
func TestNoticesGoOnlyWhereTheirConsumerMayBe(t *testing.T) {
	b := newBench(t)
	own, exporter := b.broker.Account("OWN"), b.broker.Account("EXP")
	im, err := NewServiceImport(exporter, "help", "", false, &Export{Subject: "help", IsService: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := own.SetServiceImports([]*ServiceImport{im}); err != nil {
		t.Fatal(err)
	}
	listener, sentToListener := b.joinLeafnode("EXP", true)
	listener.sub("$JS.> 1")
	earlier, sentToEarlier := b.joinLeafnode("OWN", true)
	old, sentToOld := b.joinLeafnode("OWN", false)
	own.notices.deliveryLinks.Store(earlier.Conn, nil)
	own.notices.deliveryLinks.Store(old.Conn, nil)
	notice := &ConsumerNotice{Kind: NoticeAckDropped, Subject: testAckSubject, Client: &ClientIdentity{Name: "hush"}, Rule: "hush.conf:1"}
	countNamesake := b.addConsumer(exporter)

	own.sendNotice(notice)
	if sent := sentToEarlier(); !strings.Contains(sent, testAckSubject) || strings.Contains(sent, "hush") {
		t.Errorf("a leafnode that may have the consumer gets %q", sent)
	}
	if sent := sentToListener() + sentToOld(); sent != "" || countNamesake() != 1 {
		t.Errorf("other leafnodes get %q, and the exporter %d notices", sent, countNamesake())
	}
	countOwn := b.addConsumer(own)
	if own.sendNotice(notice); countOwn() != 1 || countNamesake() != 1 {
		t.Errorf("the account's own consumer has %d notices, and its namesake %d", countOwn(), countNamesake())
	}
}

func TestOnlyDeliveriesInASlowClientsQueueCount(t *testing.T) {
	const line = "MSG a 1 " + testAckSubject + " 0\r\n\r\n"
	for block, want := range map[string]int{
		line:                      1,
		"of a payload\r\n" + line: 1,
		"HMSG a 1 " + testAckSubject + " 2 2\r\n\r\n\r\n":    1,
		"MSG a 2 " + testAckSubject + " 0\r\n\r\n":           0, // to a wide subscription
		"MSG " + testAckSubject + " 1 0\r\n\r\n":             0,
		fmt.Sprintf("MSG a 1 %d\r\n%s\r\n", len(line), line): 0,
	} {
		b := newBench(t)
		c := b.join(KindClient, "A")
		c.sub("a 1")
		c.sub("> 2")
		count := b.addConsumer(c.Account())
		if c.noticeUnsentDeliveries(c.Account(), appendUnsentDeliveries(nil, []byte(block), false)); count() != want {
			t.Errorf("%q gives %d notices, want %d", block, count(), want)
		}
	}
	for _, block := range []string{"LMSG a " + testAckSubject + "@b 0\r\n\r\n", "LMSG a + " + testAckSubject + "@b q 0\r\n\r\n"} {
		if got := appendUnsentDeliveries(nil, []byte(block), true); len(got) != 1 || got[0].ackSubject != testAckSubject {
			t.Errorf("%q has %v", block, got)
		}
	}
}

// importServices makes a import a service from each of the exporters, on the subject "help." and the exporter's name.
func (b *bench) importServices(a *Account, exporters ...*Account) {
	var list []*ServiceImport
	for _, from := range exporters {
		im, err := NewServiceImport(from, "help", "help."+from.name, false, &Export{Subject: "help", IsService: true})
		if err != nil {
			b.t.Fatal(err)
		}
		list = append(list, im)
	}
	if err := a.SetServiceImports(list); err != nil {
		b.t.Fatal(err)
	}
}

// importEvents makes a import the subject "events" from each of the exporters.
func (b *bench) importEvents(a *Account, exporters ...*Account) {
	var list []*StreamImport
	for _, from := range exporters {
		im, err := NewStreamImport(from, "events", "", false)
		if err != nil {
			b.t.Fatal(err)
		}
		list = append(list, im)
	}
	a.SetStreamImports(list)
}

// One client must not keep a server busy with the accounts of all other tenants.
func TestNoticesReachFewAccounts(t *testing.T) {
	b := newBench(t)
	own, hub, direct := b.broker.Account("OWN"), b.broker.Account("HUB"), b.broker.Account("DIRECT")
	var tenants []*Account
	var counters []func() int
	for i := range 300 {
		tenants = append(tenants, b.broker.Account(fmt.Sprint("T", i)))
		counters = append(counters, b.addConsumer(tenants[i]))
	}
	countDirect := b.addConsumer(direct)
	sendAndCount := func() (n int) {
		own.sendNotice(&ConsumerNotice{Kind: NoticeAckDropped, Subject: testAckSubject})
		for _, count := range counters {
			n += count()
		}
		return n
	}
	b.importServices(own, hub)
	b.importEvents(own, direct)
	b.importEvents(hub, tenants...)
	if n := sendAndCount(); n != 0 || countDirect() != 1 {
		t.Errorf("%d accounts whose deliveries cannot reach the client have had the notice, and the exporter %d times", n, countDirect())
	}
	b.importServices(hub, tenants...)
	if n := sendAndCount(); n == 0 || n >= len(tenants) || countDirect() != 2 {
		t.Errorf("%d accounts behind a second import have had the notice, and the exporter %d of 2", n, countDirect())
	}
}
