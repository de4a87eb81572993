package stream

import (
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
)

func TestSubjectIndex(t *testing.T) {
	b := core.New(new(group.Group), nil)
	acc := b.Account(core.GlobalAccount)
	x := &SubjectIndex{NewThrottle: func(string, string) *PublishThrottle { return NewPublishThrottle(b, 1<<30, nil) }}
	want := func(subject, stream string) {
		t.Helper()
		if got := x.Find(acc, []byte(subject)); got != stream {
			t.Errorf("%s belongs to %q, want %q", subject, got, stream)
		}
	}
	x.Set("OTHER", "THEIRS", []string{">"}, func() bool { return false })
	x.Set(acc.Name(), "A", []string{"a.>", "b"}, func() bool { return false })
	want("a.x", "A")
	want("c", "")
	x.Set(acc.Name(), "A", []string{"b", "c"}, func() bool { return false })
	want("a.x", "")
	want("c", "A")
	subject := []byte("b")
	if n := testing.AllocsPerRun(100, func() { x.RecordForwarded(acc, subject, publishBytes) }); n != 0 {
		t.Errorf("a forwarded message allocates %v times", n)
	}
	x.Remove(acc.Name(), "A")
	want("b", "")
	x.Set(acc.Name(), "A", []string{"b"}, func() bool { return false })
	x.Clear()
	want("b", "")
}
