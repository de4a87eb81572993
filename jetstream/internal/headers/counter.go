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

// CounterSources is the value of a Nats-Counter-Sources header: the latest total of each source of a counter, by stream
// and then by subject.
type CounterSources map[string]map[string]string

// ParseCounterSources parses the value of a Nats-Counter-Sources header, which is empty if there is no such header.
func ParseCounterSources(value string) (CounterSources, bool) {
	totals := make(CounterSources)
	if value == "" {
		return totals, true
	}
	err := json.Unmarshal([]byte(value), &totals)
	return totals, err == nil && totals != nil
}

// Has reports whether a source has a total.
func (c CounterSources) Has(stream, subject string) bool { return c[stream][subject] != "" }

// Set records the total of a source.
func (c CounterSources) Set(stream, subject string, total *big.Int) {
	if c[stream] == nil {
		c[stream] = make(map[string]string)
	}
	c[stream][subject] = total.String()
}

// Remove forgets the total of a source and returns it. A missing or malformed total counts as 0.
func (c CounterSources) Remove(stream, subject string) *big.Int {
	total, ok := ParseCounter(c[stream][subject])
	delete(c[stream], subject)
	if len(c[stream]) == 0 {
		delete(c, stream)
	}
	if !ok {
		return new(big.Int)
	}
	return total
}

// String returns the value of the header.
func (c CounterSources) String() string {
	text, _ := json.Marshal(c) // cannot fail: strings always encode
	return string(text)
}
