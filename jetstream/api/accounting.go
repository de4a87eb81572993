package api

import (
	"math"
	"slices"
)

// Accounting is how an account's limits count its streams: all together, or those with the same number of
// replicas.
type Accounting struct{ Tiers bool }

// Together reports whether two streams count against the same limits.
func (a Accounting) Together(c, other *StreamConfig) bool {
	return !a.Tiers || max(c.Replicas, 1) == max(other.Replicas, 1)
}

// Reserved returns how many bytes of its limit a stream takes.
func (a Accounting) Reserved(c *StreamConfig) int64 {
	if a.Tiers {
		return max(c.MaxBytes, 0)
	}
	replicas := int64(max(c.Replicas, 1))
	return min(max(c.MaxBytes, 0), math.MaxInt64/replicas) * replicas
}

var tierNames = [...]string{"R1", "R2", "R3", "R4", "R5"}

// TierName returns the name of the tier for streams with so many replicas, "" if there cannot be one.
func TierName(replicas int) string {
	if replicas > len(tierNames) {
		return ""
	}
	return tierNames[max(replicas, 1)-1]
}

// ParseTier returns the number of replicas that a tier is for, 0 for any other name.
func ParseTier(name string) int { return slices.Index(tierNames[:], name) + 1 }

// AddStream counts a stream and what it reserves if it belongs to a tier, and reports whether it does.
// All streams belong to tier 0.
func (u *Usage) AddStream(c *StreamConfig, tier int) bool {
	if tier > 0 && tier != max(c.Replicas, 1) {
		return false
	}
	u.Streams++
	if c.Storage == MemoryStorage {
		u.ReservedMemory += uint64(max(c.MaxBytes, 0))
	} else {
		u.ReservedStorage += uint64(max(c.MaxBytes, 0))
	}
	return true
}
