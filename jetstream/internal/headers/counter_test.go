package headers

import (
	"math/big"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// ParseCounterSources rejects a malformed Nats-Counter-Sources header. A restored or migrated counter can have any text
// there.
func TestMalformedCounterSources(t *testing.T) {
	for _, text := range []string{"null", "[]", "{", `{"S":1}`} {
		if totals, ok := ParseCounterSources(text); ok {
			t.Errorf("%s: got %v, want nothing", text, totals)
		}
	}
}

func FuzzCounterSources(f *testing.F) {
	for _, text := range []string{"", `{"S":null}`, `{"S":{"a":"x","b":"2"}}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		totals, ok := ParseCounterSources(text)
		if !ok {
			return
		}
		totals.Remove("S", "a")
		totals.Set("S", "a", big.NewInt(7))
		again, ok := ParseCounterSources(totals.String())
		if !ok || again.Remove("S", "a").Int64() != 7 {
			t.Errorf("%q becomes %q", text, totals)
		}
	})
}

// The name of an external source is the one that nats-server 2.15 writes. [J-99]
func TestQualifyName(t *testing.T) {
	name := QualifyName(&api.StreamSource{Name: "HITS", External: &api.ExternalStream{APIPrefix: "EU.API"}})
	if name != "HITS:o21F4vhF" {
		t.Errorf("the name is %q", name)
	}
	o := Origin{Stream: []byte(name)}
	if !o.IsStream("HITS") || o.IsStream("HIT") || o.IsStream("HITS:o21F4vhF1") {
		t.Errorf("%q is not taken for a stream HITS alone", name)
	}
}
