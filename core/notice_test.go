package core

import (
	"reflect"
	"testing"
	"time"
)

func FuzzNotice(f *testing.F) {
	client := &ClientIdentity{Name: "mailer", User: "noack", Server: "hub"}
	f.Add([]byte((&ConsumerNotice{Kind: NoticeAckDropped, Subject: "$JS.ACK.S.c.1.2.3.4.5", Reason: "publish_denied", Client: client, Server: "hub"}).encode()))
	f.Add([]byte((&ConsumerNotice{Kind: NoticeReceived, Subject: "$JS.ACK._.hash.S.c.1.2.3.4.5", IsAtLink: true}).encode()))
	f.Add([]byte((&ConsumerNotice{Kind: NoticePullDenied, Subject: "$JS.API.CONSUMER.MSG.NEXT.S.c", IsForeign: true, hops: 2}).encode()))
	f.Fuzz(func(t *testing.T, b []byte) {
		for kind := range noticeKindCount {
			cutConsumerNames(kind, b)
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
	acc, now := new(Account), time.Now().UnixNano()
	names := []byte("S.c")
	if !acc.claimNoticeSlot(NoticeAckDropped, names, now) || !acc.claimNoticeSlot(NoticeDeliveryDropped, names, now) {
		t.Error("the first notice of a kind is held back")
	}
	if acc.claimNoticeSlot(NoticeAckDropped, names, now+int64(noticeInterval)-1) || !acc.claimNoticeSlot(NoticeAckDropped, names, now+int64(noticeInterval)) {
		t.Error("the next one does not wait for exactly one interval")
	}
	var budget noticeBudget
	taken := 0
	for budget.take(now, receiptInterval, receiptBurst) {
		taken++
	}
	if taken != receiptBurst || !budget.take(now+int64(receiptInterval), receiptInterval, receiptBurst) {
		t.Errorf("a burst has %d notices, or the budget does not recover", taken)
	}
}
