package proxy

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

func ticket(run, seq, try, floor uint64) Ticket { return Ticket{ID{run, seq}, try, floor} }

func TestSessions(t *testing.T) {
	var original, restored Sessions
	original.Add(
		Record{Ticket: ticket(1, 3, 1, 2), Done: true},
		Record{Ticket: ticket(1, 5, 2, 4), Done: true, Result: 42},
		Record{Ticket: ticket(1, 5, 3, 4)},
		Record{Ticket: ticket(1, 6, 3, 4)},
		Record{Ticket: ticket(1, 6, 2, 1)},
	)
	restored.Add(original.Records()...)
	for name, tt := range map[string]struct {
		ticket Ticket
		want   Verdict
		result uint64
	}{
		"below the floor":    {ticket(1, 3, 1, 1), Void, 0},
		"at the floor":       {ticket(1, 4, 1, 4), Fresh, 0},
		"done":               {ticket(1, 5, 9, 4), Done, 42},
		"an earlier attempt": {ticket(1, 6, 2, 4), Void, 0},
		"the same attempt":   {ticket(1, 6, 3, 4), Resumed, 0},
		"another run":        {ticket(2, 5, 1, 1), Fresh, 0},
	} {
		for _, ss := range []*Sessions{&original, &restored} {
			if got, result := ss.Check(tt.ticket); got != tt.want || result != tt.result {
				t.Errorf("%s: verdict %d with result %d, want %d with %d", name, got, result, tt.want, tt.result)
			}
		}
	}
}

func TestExpiredRequestStaysVoid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ss Sessions
		ss.Add(Record{Ticket: ticket(1, 7, 1, 5), Done: true})
		time.Sleep(maxIdle)
		ss.Expire()
		if got, _ := ss.Check(ticket(1, 7, 2, 5)); got != Void || len(ss.Records()) != 1 {
			t.Errorf("verdict %d with the records %v", got, ss.Records())
		}
		for run := range uint64(maxRuns) {
			time.Sleep(time.Millisecond)
			ss.Add(Record{Ticket: ticket(2+run, 0, 0, 9)})
		}
		if len(ss.runs) != maxRuns || ss.runs[1] != nil {
			t.Errorf("%d runs are kept, and the idlest one is %v", len(ss.runs), ss.runs[1])
		}
	})
}

// FuzzParse checks that no message causes a panic, and that whatever can be parsed survives a round trip.
func FuzzParse(f *testing.F) {
	view := View{MetaIndex: 9, StreamID: "b", PreviousID: "a", IsLive: true, DeletedBy: "1-1", Group: "G", Servers: []string{"A", "B"}}
	f.Add((&Attempt{Ticket: ticket(1, 2, 3, 1), View: view, From: "A", Request: Request{Kind: Change, Subject: "S", Payload: []byte("{}")}}).Encode())
	f.Add((&Result{Ticket: ticket(1, 2, 3, 1), View: view, From: "B", Outcome: Refused, Body: []byte("{}")}).Encode())
	f.Add((&Record{Ticket: ticket(1, 2, 3, 1), Done: true, Result: 7}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		checkRoundTrip(t, b, ParseAttempt)
		checkRoundTrip(t, b, ParseResult)
		checkRoundTrip(t, b, ParseRecord)
	})
}

func checkRoundTrip[M interface{ Encode() []byte }](t *testing.T, b []byte, parse func([]byte) (M, error)) {
	if first, err := parse(b); err == nil {
		if second, err := parse(first.Encode()); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v becomes %+v: %v", first, second, err)
		}
	}
}
