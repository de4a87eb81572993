package headers

import (
	"math/big"
	"testing"
)

// UpdateCounterSourcesHeader rejects a malformed Nats-Counter-Sources header. A restored or migrated counter can have any text
// there.
func TestMalformedCounterSources(t *testing.T) {
	for _, text := range []string{"null", "[]", "{", `{"S":1}`} {
		if next, grown := UpdateCounterSourcesHeader(text, "S", "a", big.NewInt(1)); next != "" || grown != nil {
			t.Errorf("%s: got %q and %v, want nothing", text, next, grown)
		}
	}
}
