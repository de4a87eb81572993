package report

import (
	"bytes"
	"testing"
)

func TestEncodeKeepsTheOutcomeWithinALimit(t *testing.T) {
	r := Report{ID: 7, Hop: "1", Receivers: 3, Exits: make([]DomainExit, 100), TraceMessage: make([]byte, 2000)}
	body, err := r.Encode(1000)
	if err != nil || len(body) > 1000 {
		t.Fatalf("%d bytes, %v", len(body), err)
	}
	got, err := Decode(body)
	if err != nil || got.ID != 7 || got.Receivers != 3 || len(got.Exits) < 10 || len(got.TraceMessage) != 0 {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"id":1,"hop":"1.2","exits":[{"kind":4,"name":"a\nb"}]}` + "\n{}\n"))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := Decode(body)
		if err != nil {
			return
		}
		first, err := r.Encode(1 << 30)
		if err != nil {
			return // a time zone offset that time.Time parses but does not write
		}
		again, err := Decode(first)
		if err != nil || again.ID != r.ID || len(again.Exits) != len(r.Exits) || !bytes.Equal(again.TraceMessage, r.TraceMessage) {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
	})
}
