package core

import (
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

type fakePullKeeper struct{ renewed []*Pull }

func (k *fakePullKeeper) RenewPull(p *Pull) { k.renewed = append(k.renewed, p) }

// [JC-143]
func TestPullAccountAllocs(t *testing.T) {
	c := newBench(t).join(KindClient, "A")
	c.Broker().SetPullKeeper(new(fakePullKeeper))
	c.sub("in.* 1")
	c.publisher.initPublishState()
	replies := [][]byte{[]byte("in.1"), []byte("in.2"), []byte("in.3"), []byte("in.4"), []byte("in.5"), []byte("in.6")}
	inbox := c.FindInbox(replies[0])
	request, delivery := &Msg{Subject: []byte("$JS.API.CONSUMER.MSG.NEXT.S.C")}, &Msg{DeliverSubject: []byte("S")}
	request.SetContent(nil, []byte(`{"batch":1,"expires":30000000000,"idle_heartbeat":15000000000}`))
	delivery.SetContent(nil, nil)
	pullAndDeliver := func() {
		for _, reply := range replies {
			request.Reply, delivery.Subject = reply, reply
			c.RecordOrIntercept(request)
			inbox.countDeliveryLocked(delivery, nil, 0)
		}
	}
	pullAndDeliver()
	if n := testing.AllocsPerRun(100, pullAndDeliver); n != 0 || !inbox.HasPulls() {
		t.Errorf("pulls allocate %v times, want 0", n)
	}
}

// Another server can hand over a pull, but no other request. [JC-161]
func TestOnlyPullsAreInherited(t *testing.T) {
	c := newBench(t).join(KindClient, "A")
	im, err := NewServiceImport(c.Broker().Account("B"), "$JS.API.CONSUMER.*.*.>", "c.*.*.>", false, new(Export))
	if err == nil {
		err = c.Account().SetServiceImports([]*ServiceImport{im})
	}
	if err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]bool{
		pullmsg.Prefix + "S.C": true, "c.MSG.NEXT.S.C": true, "$JS.API.STREAM.DELETE.S": false, "c.DELETE.S.C": false,
	} {
		if got := c.mayPull(&pullmsg.Rest{Subject: subject, Reply: []byte("in")}); got != want {
			t.Errorf("%s: %t, want %t", subject, got, want)
		}
	}
}
