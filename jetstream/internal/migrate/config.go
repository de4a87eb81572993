package migrate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// nats-server stores the configuration of a stream or consumer as in the API, with a few more fields. A field
// that midge does not know may change what the stream does, so such a stream is not migrated unless the
// operator supplies a configuration.

// decodeStored reads a stored configuration. Unknown fields must be empty.
func decodeStored(text []byte, into any) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(text, &members); err != nil {
		return err
	}
	for {
		d := json.NewDecoder(bytes.NewReader(text))
		d.DisallowUnknownFields()
		err := d.Decode(into)
		if err == nil {
			return nil
		}
		_, name, unknown := strings.Cut(err.Error(), "json: unknown field ")
		name = strings.Trim(name, `"`)
		value, ok := members[name]
		if !unknown || !ok {
			return err
		}
		if !slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, string(value)) {
			return fmt.Errorf("midge does not know the setting %q: %s", name, value)
		}
		delete(members, name)
		if text, err = json.Marshal(members); err != nil {
			return err
		}
	}
}

// storedStream is meta.inf of a stream.
type storedStream struct {
	api.StreamConfig
	Created time.Time
	// Template is the stream template that created the stream. It is discarded.
	Template string `json:"template_owner"`
}

// readStream converts a stored configuration to an unreplicated one of midge's, and returns how many replicas
// the stream had.
func readStream(text []byte, name string) (c *api.StreamConfig, replicas int, err error) {
	var s storedStream
	if err := decodeStored(text, &s); err != nil {
		return nil, 0, err
	}
	c = &s.StreamConfig
	if c.Name != name {
		return nil, 0, fmt.Errorf("the configuration is that of stream %q", c.Name)
	}
	for i := range c.Subjects {
		c.Subjects[i] = strings.TrimSpace(c.Subjects[i])
	}
	if c.Mirror != nil { // old releases accepted these
		c.Subjects, c.Duplicates = nil, 0
	}
	replicas = max(c.Replicas, 1)
	c.Replicas = min(c.Replicas, 1)
	if c.Storage == api.MemoryStorage {
		return nil, 0, fmt.Errorf("the configuration is that of a stream in memory")
	}
	window := c.Duplicates
	if err := c.Prepare(&api.StreamEnv{Account: api.Unlimited, Origin: func(string) *api.StreamConfig { return nil }}, false); err != nil {
		return nil, 0, err
	}
	c.Duplicates = window // keep even 0, which Prepare replaces by a default
	return c, replicas, nil
}

// storedConsumer is meta.inf of a consumer. Its name is that of the directory, since the file may have none.
type storedConsumer struct {
	api.ConsumerConfig
	Created time.Time
}

func readConsumer(text []byte, name string) (*api.ConsumerConfig, error) {
	var s storedConsumer
	if err := decodeStored(text, &s); err != nil {
		return nil, err
	}
	c := &s.ConsumerConfig
	c.Name = name
	c.DeliverPolicy = cmp.Or(c.DeliverPolicy, api.DeliverAll)
	c.AckPolicy = cmp.Or(c.AckPolicy, api.AckNone)
	c.ReplayPolicy = cmp.Or(c.ReplayPolicy, api.ReplayInstant)
	if c.Replicas > 1 {
		c.Replicas = 0 // inherit from the stream
	}
	if _, err := c.Sampling(); err != nil {
		return nil, err
	}
	return c, nil
}
