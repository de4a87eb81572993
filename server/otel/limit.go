package otel

import (
	"math"
	"time"

	"github.com/midge-nats/midge/internal/otel/otlp"
)

// announcedFactor multiplies an account's limit for announced messages: each server of the system admits up to
// the limit. It is a last resort, for announcements that a client has forged on a server that exports nothing.
const announcedFactor = 100

// rates are the rate limiters of one account.
type rates struct{ begun, announced otlp.Rate }

// withinLimit reports whether one more message of an account may be exported. One account cannot
// use up what belongs to another. [O-36]
func (x *Exporter) withinLimit(s *state, account string, announced bool) bool {
	found, ok := x.rates.Load(account)
	if !ok {
		found, _ = x.rates.LoadOrStore(account, new(rates))
	}
	r, limit := found.(*rates), s.settings.Limit
	if announced {
		return r.announced.Take(min(limit, math.MaxInt/announcedFactor)*announcedFactor, time.Now())
	}
	return r.begun.Take(limit, time.Now())
}
