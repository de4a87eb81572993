package drops

import (
	"fmt"
	"testing"
	"time"
)

// The subscriber is the last one before the message, and neither a restless client nor another account displaces it.
// [I-56]
func TestFindSubscriber(t *testing.T) {
	h, start := NewHistory(), time.Now().Add(-time.Hour)
	keep := func(account, name string, minute int, pattern string) {
		s := Subscriber{Party: Party{Kind: "Client", Name: name}, Time: start.Add(time.Duration(minute) * time.Minute)}
		h.KeepSubscriber(account, s, []string{pattern})
	}
	keep("A", "early", 1, "orders.*")
	keep("A", "late", 3, "orders.>")
	for i := range 20_000 {
		keep("A", "restless", i, "other")
		keep(fmt.Sprint("B", i%20), fmt.Sprint(i), 2, "orders.new")
	}
	for after, want := range map[time.Duration]string{0: "", 2 * time.Minute: "early", time.Hour: "late", 25 * time.Hour: ""} {
		var got string
		if s := h.FindSubscriber("A", "orders.new", start.Add(after)); s != nil {
			got = s.Name
		}
		if got != want {
			t.Errorf("after %v, the subscriber is %q, want %q", after, got, want)
		}
	}
	if h.departures.bytes > maxSubscriberBytes {
		t.Errorf("the departures take %d bytes", h.departures.bytes)
	}
	h.End("A", time.Now())
	if s := h.FindSubscriber("A", "orders.new", time.Now()); s != nil {
		t.Errorf("%+v outlasts its account", s)
	}
}
