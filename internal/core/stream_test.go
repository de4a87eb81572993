package core

import (
	"fmt"
	"slices"
	"testing"
)

// importStreams sets the stream imports of account IMP from account EXP. Each argument is a pair of exported subject
// and local subject.
func (b *bench) importStreams(list ...[2]string) {
	b.t.Helper()
	var ims []*StreamImport
	for _, l := range list {
		im, err := NewStreamImport(b.broker.Account("EXP"), l[0], l[1], false)
		if err != nil {
			b.t.Fatal(err)
		}
		ims = append(ims, im)
	}
	b.broker.Account("IMP").SetStreamImports(ims)
}

// A subscription that overlaps a stream import receives the exporter's messages under their local subjects, but only
// those that match the subscription.
func TestStreamImport(t *testing.T) {
	for _, row := range []struct{ subj, local, sub, want string }{
		{"ev.>", "", "ev.a", "[1 ev.a m]"},
		{"ev.>", "", ">", "[1 ev.a m 1 ev.b m]"},
		{"ev.*", "my.*", "my.a", "[1 my.a m]"},
		{"ev.*", "my.*", "my.>", "[1 my.a m 1 my.b m]"},
		{"ev.*", "my.*", "*.*", "[1 my.a m 1 my.b m]"},
		{"ev.*", "my.*", "ev.*", "[]"},
		{"ev.a", "one", "one", "[1 one m]"},
		{"ev.a", "one", "*", "[1 one m]"},
		{"ev.a", "", "ev.b", "[]"},
	} {
		b := newBench(t)
		b.importStreams([2]string{row.subj, row.local})
		m, pub := b.join(KindClient, "IMP"), b.join(KindClient, "EXP")
		m.sub(row.sub + " 1")
		pub.pub("ev.a", "m")
		pub.pub("ev.b", "m")
		if got := fmt.Sprint(m.takeReceived()); got != row.want {
			t.Errorf("%s as %q, SUB %s: got %s, want %s", row.subj, row.local, row.sub, got, row.want)
		}
		m.UnsubscribeSID([]byte("1"), 0)
		if n := b.broker.Totals().Subscriptions; n != 0 {
			t.Errorf("%d subscriptions are left", n)
		}
	}
}

// Queue members in the importing account belong to the exporter's queue group of the same name. An auto-unsubscribe
// maximum counts messages from both accounts. [P-14] [P-17]
func TestStreamImportCounts(t *testing.T) {
	b := newBench(t)
	b.importStreams([2]string{"str.>", "imp.str.>"})
	m, pub := b.join(KindClient, "IMP"), b.join(KindClient, "EXP")
	pub.sub("str.x q 1")
	m.sub("imp.str.x q 2")
	for range 100 {
		pub.pubInBatch("str.x", "", "")
	}
	pub.Publisher().EndBatch()
	here, there := len(pub.takeReceived()), len(m.takeReceived())
	if here+there != 100 || here == 0 || there == 0 {
		t.Errorf("the group shared %d and %d", here, there)
	}
	m.UnsubscribeSID([]byte("2"), 0)
	pub.UnsubscribeSID([]byte("1"), 0)
	m.sub("imp.str.y 3")
	m.UnsubscribeSID([]byte("3"), 2)
	m.pub("imp.str.y", "own")
	pub.pub("str.y", "theirs")
	pub.pub("str.y", "late")
	m.expectReceived("3 imp.str.y own", "3 imp.str.y theirs")
	if n := b.broker.Totals().Subscriptions; n != 0 {
		t.Errorf("%d subscriptions are left", n)
	}
}

// Existing subscriptions are updated when the stream imports change.
func TestStreamImportsChange(t *testing.T) {
	b := newBench(t)
	b.importStreams([2]string{"a", ""})
	m, pub := b.join(KindClient, "IMP"), b.join(KindClient, "EXP")
	m.sub("* 1")
	pub.pub("a", "1")
	b.importStreams([2]string{"b", ""})
	pub.pub("a", "2")
	pub.pub("b", "3")
	m.expectReceived("1 a 1", "1 b 3")
	m.AbortHandshake(0)
	if n := b.broker.Totals().Subscriptions; n != 0 || !slices.Equal(m.takeReceived(), nil) {
		t.Errorf("%d subscriptions are left", n)
	}
	if _, err := NewStreamImport(b.broker.Account("EXP"), "a.*", "b", false); err == nil {
		t.Error("a wildcard without a place was taken")
	}
}

// A subscription is compared only with the imports that overlap it.
func TestSubscriptionAmongManyImports(t *testing.T) {
	b := newBench(t)
	list := [][2]string{{"other.*", "ev.7.*"}}
	for i := range 1000 {
		list = append(list, [2]string{fmt.Sprintf("ev.%d.*", i), ""})
	}
	b.importStreams(list...)
	m, pub := b.join(KindClient, "IMP"), b.join(KindClient, "EXP")
	if got := m.Account().streamImports.Load().listCandidates("ev.7.a"); len(got) != 2 {
		t.Errorf("%d imports are tested, want 2", len(got))
	}
	m.sub("ev.7.a 1")
	m.sub("*.*.b 2")
	for _, subj := range []string{"ev.7.a", "other.a", "ev.8.a", "ev.999.b"} {
		pub.pub(subj, "m")
	}
	m.expectReceived("1 ev.7.a m", "1 ev.7.a m", "2 ev.999.b m")
}
