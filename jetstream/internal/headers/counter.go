package headers

import (
	"encoding/json"
	"math/big"

	"github.com/midge-nats/midge/jetstream/api"
)

// maxCounterDigits bounds what one message may ask to be computed.
const maxCounterDigits = 1 << 16

// ParseCounter reads a whole number of any size.
func ParseCounter(text string) (*big.Int, bool) {
	if len(text) > maxCounterDigits {
		return nil, false
	}
	return new(big.Int).SetString(text, 10)
}

// CheckIncrement returns why a message must not add to a counter of a stream, nil if it may, or does not want to.
// [J-99]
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
	case h.Rollup != nil || h.Expects():
		return api.ErrMessageIncrInvalid
	}
	return nil
}

// CounterIn reads the payload of a counter's message. [jetstream-api.md 8.9]
func CounterIn(payload []byte) (*big.Int, bool) {
	var body struct {
		Value string `json:"val"`
	}
	if json.Unmarshal(payload, &body) != nil {
		return nil, false
	}
	return ParseCounter(body.Value)
}

// GrowSource notes a source's total in what a counter's message has of its sources, a JSON object by
// stream and subject. It returns the object as it is then, and by how much the source has grown, nil
// if the object makes no sense.
func GrowSource(text, stream, subject string, total *big.Int) (next string, grown *big.Int) {
	sources := make(map[string]map[string]string)
	if text != "" && json.Unmarshal([]byte(text), &sources) != nil {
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
