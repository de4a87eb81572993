package api

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// The error texts were recorded from nats-server, for the cases in which it has one. [J-4]
func TestDecodeRefuses(t *testing.T) {
	for _, c := range []struct{ body, want string }{
		{`{"name":"X",`, `400/10025 invalid JSON: unexpected EOF`},
		{`hello`, `400/10025 invalid JSON: invalid character 'h' looking for beginning of value at offset 1`},
		{`{"name":"E1","bogus":1}`, `400/10025 invalid JSON: json: unknown field "bogus"`},
		{`{"name":"E1","consumer_limits":{"bogus":1}}`, `400/10025 invalid JSON: json: unknown field "bogus"`},
		{`{"retention":"forever"}`, `400/10025 invalid JSON: can not unmarshal "\"forever\""`},
		{`{"retention":""}`, `400/10025 invalid JSON: can not unmarshal "\"\""`},
		{`{"retention":5}`, `400/10025 invalid JSON: can not unmarshal "5"`},
		{`{"discard":"all"}`, `400/10025 invalid JSON: can not unmarshal "\"all\""`},
		{`{"storage":"tape"}`, `400/10025 invalid JSON: can not unmarshal "\"tape\""`},
		{`{"compression":"zip"}`, `400/10025 invalid JSON: unknown compression algorithm`},
		{`{"persist_mode":"never"}`, `400/10025 invalid JSON: can not unmarshal "\"never\""`},
		{`{"persist_mode":null}`, `400/10025 invalid JSON: can not unmarshal "null"`},
		{``, `400/10025 invalid JSON: EOF`},
		{`{"max_msgs":"5"}`, `400/10025 invalid JSON: json: cannot unmarshal string into Go struct field StreamConfigRequest.max_msgs of type int64`},
		{`{"mirror":{"name":5}}`, `400/10025 invalid JSON: json: cannot unmarshal number into Go struct field StreamConfigRequest.mirror.name of type string`},
		{
			`{"sources":5}`,
			`400/10025 invalid JSON: json: cannot unmarshal number into Go struct field StreamConfigRequest.sources of type []*server.StreamSource`,
		},
		{`[]`, `400/10025 invalid JSON: json: cannot unmarshal array into Go value of type server.StreamConfigRequest`},
	} {
		if got := formatError(Decode([]byte(c.body), new(StreamRequest), true)); got != c.want {
			t.Errorf("%s: %q, want %q", c.body, got, c.want)
		}
	}
	for _, c := range []struct{ body, want string }{
		{`{"action":"upsert"}`, `400/10025 invalid JSON: unknown consumer action: "upsert"`},
		{`{"action":null}`, `400/10025 invalid JSON: unknown consumer action: null`},
		{`{"config":{"ack_policy":"none","bogus":1}}`, `400/10025 invalid JSON: json: unknown field "bogus"`},
		{`{"config":{"ack_policy":"some"}}`, `400/10025 invalid JSON: can not unmarshal "\"some\""`},
		{`{"config":{"deliver_policy":"first"}}`, `400/10025 invalid JSON: can not unmarshal "\"first\""`},
		{`{"config":{"replay_policy":"slow"}}`, `400/10025 invalid JSON: can not unmarshal "\"slow\""`},
		{`{"config":{"priority_policy":"random"}}`, `400/10025 invalid JSON: can not unmarshal "\"random\""`},
	} {
		if got := formatError(Decode([]byte(c.body), new(ConsumerRequest), true)); got != c.want {
			t.Errorf("%s: %q, want %q", c.body, got, c.want)
		}
	}
}

func TestDecodeLeniently(t *testing.T) {
	var q StreamRequest
	if err := Decode([]byte(`{"name":"S","bogus":{"a":[1]},"pedantic":true}`), &q, false); err != nil || q.Name != "S" || !q.Pedantic {
		t.Errorf("%+v, %v", q, err)
	}
}

// An alias of an enum's default value, such as "default" or "none", is decoded as that default. The default persist
// mode and priority policy are omitted when encoded again.
func TestEnumAliasesDecodeAsDefaults(t *testing.T) {
	for word, into := range map[string]any{
		`{"persist_mode":"default"}`: new(StreamConfig), `{"persist_mode":""}`: new(StreamConfig),
		`{"priority_policy":"none"}`: new(ConsumerConfig),
	} {
		if err := Decode([]byte(word), into, true); err != nil {
			t.Errorf("%s: %v", word, err)
		}
		if b, err := json.Marshal(into); err != nil || strings.Contains(string(b), "persist_mode") || strings.Contains(string(b), "priority_policy") {
			t.Errorf("%s shows as %s, %v", word, b, err)
		}
	}
	var c ConsumerConfig
	if err := Decode([]byte(`{"deliver_policy":"undefined"}`), &c, true); err != nil || c.DeliverPolicy != DeliverAll {
		t.Errorf("an undefined policy is %q, %v", c.DeliverPolicy, err)
	}
}

// Decoding a body with very deeply nested JSON returns an error. The length of a body is bounded by the server's
// max_payload.
func TestDecodeDeep(t *testing.T) {
	const depth = 1 << 20
	for _, c := range []struct{ open, end string }{{"[", "]"}, {`{"a":`, "}"}, {`{"config":[`, "]}"}} {
		body := []byte(strings.Repeat(c.open, depth) + "1" + strings.Repeat(c.end, depth))
		for _, strict := range []bool{true, false} {
			if err := Decode(body, new(ConsumerRequest), strict); err == nil || err.ErrCode != 10025 {
				t.Errorf("%q many times, strict %v: %v", c.open, strict, err)
			}
		}
		if Empty(body) {
			t.Errorf("%q many times is empty", c.open)
		}
	}
}

func TestDecodeOptional(t *testing.T) {
	for body, want := range map[string]string{
		"": "", "  ": "", "x": "", `"a"`: "", "5": "", " \r\n\t{\"offset\":7}": "", `{"offset":7}`: "",
		`{"bogus":1}`: `400/10025 invalid JSON: json: unknown field "bogus"`,
		`[`:           `400/10025 invalid JSON: unexpected EOF`,
	} {
		var q ListRequest
		got := formatError(DecodeOptional([]byte(body), &q, true))
		if got != want || (q.Offset == 7) != strings.Contains(body, "7") {
			t.Errorf("%q: %q, %+v", body, got, q)
		}
	}
}

// As in nats-server, null is not an empty object.
func TestEmpty(t *testing.T) {
	for body, want := range map[string]bool{
		"": true, "{}": true, "{ }": true, "{}  ": true, "\r\n{\t}\n": true, "{": false, "}": false, "{}}": false, "{\v}": false,
		"null": false, " ": false, "[]": false, "x": false, "[1]": false, `{"x":1}`: false, "{} x": false,
	} {
		if Empty([]byte(body)) != want {
			t.Errorf("%q is empty: %v", body, !want)
		}
	}
}

// [J-5]
func TestCheckLevel(t *testing.T) {
	for level, ok := range map[string]bool{"0": true, "5": true, "-1": true, "6": false, "99999999999999999999": false, "x": false, "": false, "2.5": false} {
		if err := CheckLevel([]byte(level)); (err == nil) != ok || (err != nil && formatError(err) != "412/10185 JetStream minimum api level required") {
			t.Errorf("%q: %v", level, err)
		}
	}
	if err := CheckLevel(nil); err != nil {
		t.Errorf("no header: %v", err)
	}
}

// FuzzDecode decodes arbitrary request bodies. Validating them must not panic, and every valid configuration must
// survive a JSON round trip.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		capturedStream, capturedConsumer, `{"name":"S","subjects":["a.*","b.>"],"sources":[{"name":"O","opt_start_time":"2026-01-01T00:00:00Z",` +
			`"subject_transforms":[{"src":"o.*","dest":"x.{{partition(3,1)}}"}],"external":{"api":"$JS.D.API","deliver":"d"}}],"pedantic":true}`,
		`{"name":"M","mirror":{"name":"O","consumer":{"name":"c","deliver_subject":"d"}},"placement":{},"subject_transform":{"src":"","dest":"$1"}}`,
		`{"stream_name":"S","config":{"backoff":[1,-2],"filter_subjects":["a","a.>"],"sample_freq":"7%","priority_groups":["A"]},"action":"create"}`,
		`{"seq":1,"batch":2,"start_time":"2026-01-01T00:00:00+01:00","multi_last":["a.>"]}`,
		`null`, `{}`, `[`, `{"name":null}`, `{"republish":{"dest":""},"subjects":[""]}`,
	} {
		f.Add([]byte(seed), true)
		f.Add([]byte(seed), false)
	}
	stream := &StreamEnv{Account: Unlimited, Origin: func(string) *StreamConfig { return &StreamConfig{Name: "O", MaxMsgSize: 10} }}
	consumer := &ConsumerEnv{Stream: &StreamConfig{Subjects: []string{"a.>"}, Replicas: 1}, MaxAckPending: 100, MaxBatch: 10}
	f.Fuzz(func(t *testing.T, body []byte, strict bool) {
		var s StreamRequest
		if Decode(body, &s, strict) == nil {
			pedantic := s.Pedantic
			if s.Prepare(stream, pedantic) == nil {
				s.Stamp()
				checkJSONRoundTrip(t, &s.StreamConfig, new(StreamConfig))
				again := s.StreamConfig
				if err := again.Prepare(stream, false); err != nil || !again.Equal(&s.StreamConfig) {
					t.Fatalf("prepared twice: %v, %+v", err, again)
				}
			}
		}
		var c ConsumerRequest
		if Decode(body, &c, strict) == nil && c.Config.Prepare(consumer, c.Pedantic) == nil {
			c.Config.Stamp()
			checkJSONRoundTrip(t, &c.Config, new(ConsumerConfig))
		}
		var q MsgGetRequest
		if Decode(body, &q, strict) == nil {
			q.Conflicts()
			q.Selects()
		}
		_ = DecodeOptional(body, new(StreamInfoRequest), strict) // it must not panic
		Empty(body)
	})
}

// checkJSONRoundTrip checks that a configuration survives being stored.
func checkJSONRoundTrip(t *testing.T, in, out any) {
	t.Helper()
	stored, err := json.Marshal(in)
	if err != nil {
		t.Fatalf("%+v: %v", in, err)
	}
	if err := Decode(stored, out, true); err != nil {
		t.Fatalf("%s: %v", stored, err)
	}
	if again, err := json.Marshal(out); err != nil || !bytes.Equal(stored, again) {
		t.Fatalf("%s became %s, %v", stored, again, err)
	}
}
