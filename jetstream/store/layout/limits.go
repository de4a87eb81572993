package layout

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// LimitsOf returns what the store enforces.
func LimitsOf(c *api.StreamConfig) store.Limits {
	return store.Limits{
		MaxMsgs: c.MaxMsgs, MaxBytes: c.MaxBytes, MaxMsgsPerSubject: c.MaxMsgsPerSubject, MaxAge: c.MaxAge,
		DiscardNew: c.Discard == api.DiscardNew, DiscardNewPerSubject: c.DiscardNewPerSubject,
	}
}
