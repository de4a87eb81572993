package spans

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// Span ids match test vectors that an independent program computed from the specification. [O-18] [O-19]
func TestIDsFollowTheVectors(t *testing.T) {
	type want struct {
		Trace, Anchor, Key, Position, Server, Parent string
		AnchorAt                                     string `json:"anchor_at"`
		Stream2                                      string `json:"stream_2"`
		Flags                                        byte
	}
	var vectors []struct {
		Name    string
		Message struct {
			Header map[string][]string
			Size   int
			Client bool
		}
		Want *want
	}
	data, err := os.ReadFile("testdata/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &vectors); err != nil {
		t.Fatal(err)
	}
	if len(vectors) != 19 {
		t.Fatalf("%d vectors, want 19", len(vectors))
	}
	for _, v := range vectors {
		in := trace.Event{Type: trace.InType, Kind: trace.Route}
		if v.Message.Client {
			in.Kind = trace.Client
		}
		p, ok := FindTracePosition(&trace.Message{
			Request: trace.Request{Header: v.Message.Header, Size: v.Message.Size},
			Events:  []trace.Event{in},
		})
		if ok != (v.Want != nil) {
			t.Errorf("%s: has a place is %v", v.Name, ok)
		}
		if !ok || v.Want == nil {
			continue
		}
		got := want{
			Trace: p.Trace.String(), Anchor: p.HeaderSpan.String(), AnchorAt: p.HeaderSpanPosition, Key: p.MessageKey, Position: p.Position, Flags: p.Flags,
			Server: p.ServerSpanID().String(), Parent: p.ParentSpanID().String(), Stream2: StreamSpanID(p.Trace, p.ServerSpanID(), 2).String(),
		}
		if got != *v.Want {
			t.Errorf("%s:\n got %+v\nwant %+v", v.Name, got, *v.Want)
		}
	}
}
