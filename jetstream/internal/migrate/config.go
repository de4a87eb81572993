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

// nats-server stores the configuration of a stream or consumer in the JSON form of the API, with a few more fields. A
// field unknown to midge may change the stream's behavior. A stream with such a field is therefore migrated only if the
// operator supplies a configuration.

// decodeStoredConfig decodes a configuration that nats-server has stored. It returns an error for an unknown field,
// unless the field's value is empty or zero.
func decodeStoredConfig(text []byte, into any) error {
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
		text, err = json.Marshal(members)
		if err != nil {
			return err
		}
	}
}

// storedStream is the content of a stream's meta.inf file in nats-server.
type storedStream struct {
	api.StreamConfig
	Created time.Time
	// Template is the stream template that created the stream. It is discarded.
	Template string `json:"template_owner"`
}

// parseStreamConfig converts a stream configuration stored by nats-server to a midge configuration without replication.
// It also returns the number of replicas in the stored configuration.
func parseStreamConfig(text []byte, name string) (c *api.StreamConfig, replicas int, err error) {
	var s storedStream
	if err := decodeStoredConfig(text, &s); err != nil {
		return nil, 0, err
	}
	c = &s.StreamConfig
	if c.Name != name {
		return nil, 0, fmt.Errorf("the configuration is that of stream %q", c.Name)
	}
	for i := range c.Subjects {
		c.Subjects[i] = strings.TrimSpace(c.Subjects[i])
	}
	// Old releases of nats-server accepted subjects and a duplicate window for a mirror. Drop both.
	if c.Mirror != nil {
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
	// Prepare replaces a duplicate window of 0 with the default. Restore the original value.
	c.Duplicates = window
	return c, replicas, nil
}

// storedConsumer is the content of a consumer's meta.inf file in nats-server. The file may lack the consumer's name,
// so the name is taken from the directory.
type storedConsumer struct {
	api.ConsumerConfig
	Created time.Time
}

func parseConsumerConfig(text []byte, name string) (*api.ConsumerConfig, error) {
	var s storedConsumer
	if err := decodeStoredConfig(text, &s); err != nil {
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
