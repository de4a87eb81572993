package pullmsg

import (
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"
)

const testSubject = Prefix + "S.C"

var sizeByBody = map[string]Size{
	``:                                       {Msgs: 1},
	`7`:                                      {Msgs: 7},
	`+7`:                                     {Msgs: 7},
	`7 {`:                                    {Msgs: 1},
	`99999999999999999999`:                   {Msgs: 1},
	`{}`:                                     {Msgs: 1},
	`{"batch":-3,"max_bytes":-1}`:            {Msgs: 1},
	`{"max_bytes":900,"batch":10}`:           {Msgs: 10, Bytes: 900},
	"{ \"batch\" :\n\t10 }":                  {Msgs: 10},
	`{"group":"batch","batch":10}`:           {Msgs: 10},
	`{"Batch":5,"MAX_BYTES":9}`:              {Msgs: 5, Bytes: 9},
	`{"b\u0061tch":5}`:                       {Msgs: 5},
	`{"batch":1,"batch":5}`:                  {Msgs: 5},
	`{"batch":5,"batch":null}`:               {Msgs: 5},
	`{"batch":5,"x":{"y":1,"batch":2}}`:      {Msgs: 5},
	`{"batch":5,"id":"a,\"batch\":2"}`:       {Msgs: 5},
	`{"group":"g","group":null}`:             {Msgs: 1},
	`{"expires":-4,"idle_heartbeat":3}`:      {Msgs: 1},
	fmt.Sprintf(`{"batch":%d}`, math.MaxInt): {Msgs: math.MaxInt},
}

// [JC-143]
func TestSummarize(t *testing.T) {
	for body, want := range sizeByBody {
		if got := Summarize([]byte(body)).Size; got != want {
			t.Errorf("%s asks for %+v, want %+v", body, got, want)
		}
	}
}

// A client's server reads each valid pull as the consumer does. [JC-143]
func FuzzSummarize(f *testing.F) {
	for body := range sizeByBody {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got := Summarize(body)
		r, isPlain, err := Decode(body)
		if r.Batch < 1 || got.Msgs < 1 || got.Bytes < 0 || (isPlain && err != nil) {
			t.Errorf("%q is read as %+v, and decoded as %+v: %v", body, got, r, err)
		}
		want := Summary{r.Size(), r.Expires, r.Heartbeat, r.Group != ""}
		if err == nil && got != want {
			t.Errorf("%q is read as %+v, want %+v", body, got, want)
		}
	})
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
	if got := Summarize(body).Heartbeat; got != 2*time.Second {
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
		"other inbox": func(r *Rest) { r.Reply = []byte("out") },
		"wildcard":    func(r *Rest) { r.Subject = Prefix + "S.*" },
		"no messages": func(r *Rest) { r.Request.Batch = 0 },
		"no window":   func(r *Rest) { r.Window = Size{} },
	} {
		rest := valid
		change(&rest)
		if got := DecodeRest(valid.Reply, rest.AddTo(status)); got != nil {
			t.Errorf("%s: decoded as %+v", name, got)
		}
	}
}

// A keep request is never a valid pull, and names no inbox but that of its reply subject. [JC-161]
func FuzzKeepRequest(f *testing.F) {
	valid := &Rest{Subject: testSubject, Reply: []byte("in"), Request: Request{Batch: 2}, Window: Size{Msgs: 5}}
	reply, body := EncodeKeepRequest(valid)
	if got := ParseKeepRequest(reply, body); !reflect.DeepEqual(got, valid) {
		f.Fatalf("%+v became %+v", valid, got)
	}
	f.Add(reply, body)
	f.Add(valid.Reply, body)
	f.Add([]byte("out"+keepReplySuffix), body)
	f.Fuzz(func(t *testing.T, reply, body []byte) {
		rest := ParseKeepRequest(reply, body)
		if rest == nil {
			return
		}
		if _, _, err := Decode(body); err == nil || string(rest.Reply)+keepReplySuffix != string(reply) {
			t.Errorf("%q with the reply subject %q gives %+v", body, reply, rest)
		}
	})
}

// No header gives a negative count.
func FuzzStatus(f *testing.F) {
	f.Add(Rest{Subject: testSubject}.AddTo(EncodeEnd(ExpiredStatus, 1, 2)))
	f.Fuzz(func(t *testing.T, header []byte) {
		if left, _ := ParsePendingCounts(header); min(left.Msgs, left.Bytes) < 0 {
			t.Errorf("%q has the counts %+v", header, left)
		}
		if rest := DecodeRest(nil, header); rest != nil && !IsLoss(header) {
			t.Errorf("%q has a rest, but is no loss", header)
		}
	})
}
