package notice

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/protocol"
)

func FuzzNotice(f *testing.F) {
	client := &core.ClientIdentity{Name: "mailer", User: "noack", Server: "hub"}
	f.Add([]byte((&Notice{Kind: AckDropped, Subject: "$JS.ACK.S.c.1.2.3.4.5", Reason: "publish_denied", Client: client, Server: "hub"}).encode()))
	f.Add([]byte((&Notice{Kind: Received, Subject: "$JS.ACK._.hash.S.c.1.2.3.4.5", IsAtLink: true}).encode()))
	f.Add([]byte((&Notice{Kind: PullDenied, Subject: "$JS.API.CONSUMER.MSG.NEXT.S.c", IsForeign: true, hops: 2}).encode()))
	f.Add([]byte("MSG a 1 $JS.ACK.S.c.1.2.3.4.5 2\r\nhi\r\nLMSG a + b c 9"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for kind := range kindCount {
			findConsumerNames(kind, b)
			appendUnsentDeliveries(nil, b, kind == 0)
		}
		n := decodeNotice(b)
		if n == nil {
			return
		}
		if stream, consumer := n.Names(); stream == "" || consumer == "" {
			t.Errorf("%q names the stream %q and the consumer %q", n.Subject, stream, consumer)
		}
		if again := decodeNotice([]byte(n.encode())); !reflect.DeepEqual(again, n) {
			t.Errorf("%+v became %+v", n, again)
		}
	})
}

func TestNoticesAreRateLimited(t *testing.T) {
	acc, now := new(core.Account), mono.Now()
	names := []byte("S.c")
	if !claimNotice(acc, AckDropped, names, now) || !claimNotice(acc, DeliveryDropped, names, now) {
		t.Error("the first notice of a kind is held back")
	}
	if claimNotice(acc, AckDropped, names, now.Add(noticeInterval)-1) || !claimNotice(acc, AckDropped, names, now.Add(noticeInterval)) {
		t.Error("the next one does not wait for exactly one interval")
	}
	others := 0
	for i := range 2 * accountNoticeLimit.Burst {
		if claimNotice(acc, AckDropped, fmt.Appendf(nil, "S.c%d", i), now.Add(time.Hour)) {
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

// addConsumer subscribes like the consumer of testAckSubject, and returns a function that counts the notices it has
// had.
func addConsumer(b *coretest.Bench, acc *core.Account) (countNotices func() int) {
	b.Handle(acc, "$JS.API.CONSUMER.MSG.NEXT.S.c", nil)
	var mu sync.Mutex
	n := 0
	SetHandler(acc, func(*Notice) {
		mu.Lock()
		defer mu.Unlock()
		n++
	})
	return func() int {
		b.Wait()
		return n
	}
}

// joinLeafnode returns a leafnode connection, and a function that returns the notice that was sent over it, or "".
func joinLeafnode(b *coretest.Bench, account string, isMidge bool) (*coretest.Conn, func() string) {
	c := b.Join(core.KindLeafHub, account)
	c.ConfigureAsLink(protocol.AppendRouteMsg, true, true)
	c.SetPeerIsMidge(isMidge)
	return c, func() string { return string(c.TakeEnvelope()) }
}

// [I-3]
func TestNoticesGoOnlyWhereTheirConsumerMayBe(t *testing.T) {
	b := coretest.New(t)
	own, exporter := b.Broker.Account("OWN"), b.Broker.Account("EXP")
	b.ImportService("OWN", "EXP", "help", new(core.Export))
	listener, sentToListener := joinLeafnode(b, "EXP", true)
	listener.Sub("$JS.>", "1")
	earlier, sentToEarlier := joinLeafnode(b, "OWN", true)
	old, sentToOld := joinLeafnode(b, "OWN", false)
	stateOf(own).deliveryLinks.Store(earlier.Conn, nil)
	stateOf(own).deliveryLinks.Store(old.Conn, nil)
	notice := &Notice{Kind: AckDropped, Subject: testAckSubject, Client: &core.ClientIdentity{Name: "hush"}, Rule: "hush.conf:1"}
	countNamesake := addConsumer(b, exporter)

	sendNotice(own, notice)
	if sent := sentToEarlier(); !strings.Contains(sent, testAckSubject) || strings.Contains(sent, "hush") {
		t.Errorf("a leafnode that may have the consumer gets %q", sent)
	}
	if sent := sentToListener() + sentToOld(); sent != "" || countNamesake() != 1 {
		t.Errorf("other leafnodes get %q, and the exporter %d notices", sent, countNamesake())
	}
	countOwn := addConsumer(b, own)
	sendNotice(own, notice)
	if countOwn() != 1 || countNamesake() != 1 {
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
		b := coretest.New(t)
		c := b.Join(core.KindClient, "A")
		c.Sub("a", "1")
		c.Sub(">", "2")
		count := addConsumer(b, c.Account())
		Witness{}.NoteUnsent(c.Conn, [][]byte{[]byte(block)})
		if count() != want {
			t.Errorf("%q gives %d notices, want %d", block, count(), want)
		}
	}
	for _, block := range []string{"LMSG a " + testAckSubject + "@b 0\r\n\r\n", "LMSG a + " + testAckSubject + "@b q 0\r\n\r\n"} {
		if got := appendUnsentDeliveries(nil, []byte(block), true); len(got) != 1 || got[0].ackSubject != testAckSubject {
			t.Errorf("%q has %v", block, got)
		}
	}
}

// One client must not keep a server busy with the accounts of all other tenants.
func TestNoticesReachFewAccounts(t *testing.T) {
	b := coretest.New(t)
	own := b.Broker.Account("OWN")
	hub := b.Broker.Account("HUB")
	direct := b.Broker.Account("DIRECT")
	var tenants []*core.Account
	var counters []func() int
	for i := range 300 {
		tenants = append(tenants, b.Broker.Account(fmt.Sprint("T", i)))
		counters = append(counters, addConsumer(b, tenants[i]))
	}
	countDirect := addConsumer(b, direct)
	sendAndCount := func() (n int) {
		sendNotice(own, &Notice{Kind: AckDropped, Subject: testAckSubject})
		for _, count := range counters {
			n += count()
		}
		return n
	}
	b.ImportServices(own, hub)
	b.ImportEvents(own, direct)
	b.ImportEvents(hub, tenants...)
	if n := sendAndCount(); n != 0 || countDirect() != 1 {
		t.Errorf("%d accounts whose deliveries cannot reach the client have had the notice, and the exporter %d times", n, countDirect())
	}
	b.ImportServices(hub, tenants...)
	if n := sendAndCount(); n == 0 || n >= len(tenants) || countDirect() != 2 {
		t.Errorf("%d accounts behind a second import have had the notice, and the exporter %d of 2", n, countDirect())
	}
}
