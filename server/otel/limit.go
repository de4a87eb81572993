package otel

import (
	"math"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
)

// announcedLimitFactor multiplies an account's rate limit for messages that an upstream server has already admitted for
// export. These need a higher limit, because every upstream server may admit messages at the normal rate. They still
// need some limit, because a client can forge the announcement of admission by publishing through a server that does
// not export.
const announcedLimitFactor = 100

// accountLimiters holds the two rate limiters of an account: announced for messages that an upstream server has already
// admitted for export, and local for all others.
type accountLimiters struct{ local, announced rate.Bucket }

// withinLimit reports whether the account's rate limit allows one more message to be exported, and counts the message
// if so. Each account has its own limiters, so it cannot exhaust the limit of another account. [O-36]
func (x *Exporter) withinLimit(s *activeConfig, account string, announced bool) bool {
	found, ok := x.limiters.Load(account)
	if !ok {
		found, _ = x.limiters.LoadOrStore(account, new(accountLimiters))
	}
	r, limit := found.(*accountLimiters), s.settings.Limit
	if announced {
		return r.announced.TryAdd(mono.Now(), rate.PerSecond(min(limit, math.MaxInt/announcedLimitFactor)*announcedLimitFactor))
	}
	return r.local.TryAdd(mono.Now(), rate.PerSecond(limit))
}
