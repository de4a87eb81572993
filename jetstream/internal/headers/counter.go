package headers

import (
	"encoding/json"
	"math/big"

	"github.com/midge-nats/midge/jetstream/api"
)

// maxCounterDigits limits the length of a counter value or increment, and thus the CPU time that one message can
// cost.
const maxCounterDigits = 1 << 16

// ParseCounter parses a decimal integer of up to maxCounterDigits digits.
func ParseCounter(text string) (*big.Int, bool) {
	if len(text) > maxCounterDigits {
		return nil, false
	}
	return new(big.Int).SetString(text, 10)
}

// CheckIncrement validates the message's Nats-Incr header against the stream configuration c. It returns nil if the
// increment is allowed or if the message has no such header. [J-99]
func (h *Publish) CheckIncrement(c *api.StreamConfig, payload []byte) *api.Error {
	if h.Increment == nil {
		return nil
	}
	if _, ok := ParseCounter(string(h.Increment)); !ok {
		return api.ErrMessageIncrInvalid
	}
	switch {
	case !c.AllowMsgCounter:
		return api.ErrMessageIncrDisabled
	case len(payload) > 0:
		return api.ErrMessageIncrPayload
	case h.Rollup != nil || h.HasExpectedHeaders():
		return api.ErrMessageIncrInvalid
	}
	return nil
}

// ParseCounterPayload parses the value in the payload of a counter message. [jetstream-api.md 8.9]
func ParseCounterPayload(payload []byte) (*big.Int, bool) {
	var body struct {
		Value string `json:"val"`
	}
	if json.Unmarshal(payload, &body) != nil {
		return nil, false
	}
	return ParseCounter(body.Value)
}

// UpdateCounterSourcesHeader records the new total of one source of a counter. headerValue is the value of a
// Nats-Counter-Sources header: a JSON object of totals, keyed by stream and then by subject. UpdateCounterSourcesHeader
// returns the updated value, and the amount by which that source's total has grown. The amount is nil if headerValue is
// malformed.
func UpdateCounterSourcesHeader(headerValue, stream, subject string, total *big.Int) (next string, grown *big.Int) {
	sources := make(map[string]map[string]string)
	if headerValue != "" && (json.Unmarshal([]byte(headerValue), &sources) != nil || sources == nil) {
		return "", nil
	}
	if sources[stream] == nil {
		sources[stream] = make(map[string]string)
	}
	before, ok := ParseCounter(sources[stream][subject])
	if !ok {
		before = new(big.Int)
	}
	sources[stream][subject] = total.String()
	b, err := json.Marshal(sources)
	if err != nil {
		return "", nil
	}
	return string(b), new(big.Int).Sub(total, before)
}
