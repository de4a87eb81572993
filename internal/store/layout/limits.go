package layout

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// LimitsOf returns the limits in a stream's configuration that the store enforces.
func LimitsOf(c *api.StreamConfig) store.Limits {
	return store.Limits{
		MaxMsgs: c.MaxMsgs, MaxBytes: c.MaxBytes, MaxMsgsPerSubject: c.MaxMsgsPerSubject, MaxAge: c.MaxAge,
		DiscardNew: c.Discard == api.DiscardNew, DiscardNewPerSubject: c.DiscardNewPerSubject,
	}
}
