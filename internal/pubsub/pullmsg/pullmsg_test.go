package pullmsg

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"
	"time"
)

const testSubject = Prefix + "S.C"

// The quick search finds what the consumer's decoder finds. [JC-143]
func TestParseSize(t *testing.T) {
	for body, want := range map[string]Size{
		``:                                    {Msgs: 1},
		`7`:                                   {Msgs: 7},
		`{}`:                                  {Msgs: 1},
		`{"batch":-3}`:                        {Msgs: 1},
		`{"max_bytes":900,"batch":10}`:        {Msgs: 10, Bytes: 900},
		"{ \"batch\" :\n\t10 }":               {Msgs: 10},
		`{"group":"batch","batch":10}`:        {Msgs: 10},
		`{"group":"max_bytes","max_bytes":5}`: {Msgs: 1, Bytes: 5},
		`{"batch":9223372036854775807}`:       {Msgs: MaxNumber},
	} {
		if got := ParseSize([]byte(body)); got != want {
			t.Errorf("%s asks for %+v, want %+v", body, got, want)
		}
	}
}

func TestEndTellsThePendingCounts(t *testing.T) {
	header := EncodeEnd(ExpiredStatus, 3, 400)
	if left, ok := ParsePendingCounts(header); !ok || left != (Size{Msgs: 3, Bytes: 400}) || IsLoss(header) {
		t.Errorf("%q leaves %+v", header, left)
	}
	header = []byte(StatusPrefix + LostStatus + "\r\n\r\n")
	if _, ok := ParsePendingCounts(header); ok || !IsLoss(header) {
		t.Errorf("%q has counts, or is no loss", header)
	}
}

// A consumer refuses a heartbeat of more than half the expiry.
func TestEncodeShortensTheHeartbeat(t *testing.T) {
	body := Request{Batch: 1, Expires: 4 * time.Second, Heartbeat: 15 * time.Second}.Encode()
	if got := DecodeOptions(body).Heartbeat; got != 2*time.Second {
		t.Errorf("the heartbeat is %v", got)
	}
}

func TestJoinDoesNotOverflow(t *testing.T) {
	rest := Rest{Subject: testSubject, Request: Request{Batch: math.MaxInt, MaxBytes: math.MaxInt - 1}}
	if got := rest.Join(rest).Request; got.Batch != math.MaxInt || got.MaxBytes != math.MaxInt {
		t.Errorf("the sum is %+v", got)
	}
}

// A rest can only make a client pull, and only to the inbox that the status is sent to. [JC-161]
func TestDecodeRest(t *testing.T) {
	valid := Rest{Subject: testSubject, Reply: []byte("in"), Request: Request{Batch: 2}, Window: Size{Msgs: 5}}
	status := EncodeEnd(ExpiredStatus, 2, 0)
	if got := DecodeRest(valid.Reply, valid.AddTo(status)); !reflect.DeepEqual(got, &valid) {
		t.Errorf("%+v became %+v", valid, got)
	}
	for name, change := range map[string]func(*Rest){
		"other inbox":   func(r *Rest) { r.Reply = []byte("out") },
		"other request": func(r *Rest) { r.Subject = "$JS.API.STREAM.DELETE.S" },
		"wildcard":      func(r *Rest) { r.Subject = Prefix + "S.*" },
		"no messages":   func(r *Rest) { r.Request.Batch = 0 },
		"no window":     func(r *Rest) { r.Window = Size{} },
	} {
		rest := valid
		change(&rest)
		if got := DecodeRest(valid.Reply, rest.AddTo(status)); got != nil {
			t.Errorf("%s: decoded as %+v", name, got)
		}
	}
}

// Any input gives counts within the limits, and no name of a priority group changes them.
func FuzzCounts(f *testing.F) {
	f.Add([]byte(`{"batch":10,"max_bytes":900}`), uint32(10))
	f.Add([]byte("batch"), uint32(10))
	f.Add(Rest{Subject: testSubject}.AddTo(EncodeEnd(ExpiredStatus, 1, 2)), uint32(0))
	f.Fuzz(func(t *testing.T, text []byte, batch uint32) {
		left, _ := ParsePendingCounts(text)
		for _, size := range []Size{left, ParseSize(text)} {
			if min(size.Msgs, size.Bytes) < 0 || max(size.Msgs, size.Bytes) > MaxNumber {
				t.Errorf("%q has the counts %+v", text, size)
			}
		}
		if rest := DecodeRest(nil, text); rest != nil && !IsLoss(text) {
			t.Errorf("%q has a rest, but is no loss", text)
		}
		body, err := json.Marshal(struct {
			Group string `json:"group"`
			Batch uint32 `json:"batch"`
		}{string(text), batch})
		if got := ParseSize(body); err != nil || got != (Size{Msgs: max(int64(batch), 1)}) {
			t.Errorf("%s asks for %+v: %v", body, got, err)
		}
	})
}
