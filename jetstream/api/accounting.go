package api

import (
	"math"
	"slices"
)

// Accounting describes how streams count against an account's limits. Without Tiers, all streams share one set of
// limits. With Tiers, each replica count has its own set.
type Accounting struct{ Tiers bool }

// Together reports whether two streams count against the same limits.
func (a Accounting) Together(c, other *StreamConfig) bool {
	return !a.Tiers || max(c.Replicas, 1) == max(other.Replicas, 1)
}

// Reserved returns how many bytes of the account's storage limit a stream reserves. With tiered limits, this is the
// stream's max_bytes. Without tiers, it is max_bytes times the number of replicas.
func (a Accounting) Reserved(c *StreamConfig) int64 {
	if a.Tiers {
		return max(c.MaxBytes, 0)
	}
	replicas := int64(max(c.Replicas, 1))
	return min(max(c.MaxBytes, 0), math.MaxInt64/replicas) * replicas
}

var tierNames = [...]string{"R1", "R2", "R3", "R4", "R5"}

// TierName returns the name of the limits tier for streams with the given number of replicas, such as "R3". It
// returns "" if the number exceeds the maximum.
func TierName(replicas int) string {
	if replicas > len(tierNames) {
		return ""
	}
	return tierNames[max(replicas, 1)-1]
}

// ParseTier returns the replica count for a tier name such as "R3", or 0 if name is not a tier name.
func ParseTier(name string) int { return slices.Index(tierNames[:], name) + 1 }

// AddStream adds a stream and its max_bytes to u if the stream belongs to the given tier, and reports whether it
// did. The tier is a replica count; tier 0 includes all streams.
func (u *Usage) AddStream(c *StreamConfig, tier int) bool {
	return Accounting{Tiers: true}.AddStream(u, c, tier)
}

// AddStream is like [Usage.AddStream], but adds the bytes that the stream reserves under these rules.
func (a Accounting) AddStream(u *Usage, c *StreamConfig, tier int) bool {
	if tier > 0 && tier != max(c.Replicas, 1) {
		return false
	}
	u.Streams++
	if c.Storage == MemoryStorage {
		u.ReservedMemory += uint64(a.Reserved(c))
	} else {
		u.ReservedStorage += uint64(a.Reserved(c))
	}
	return true
}
