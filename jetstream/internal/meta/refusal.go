package meta

import (
	"slices"
	"strings"
)

// obstacle is why a server does not get a replica.
type obstacle uint8

const none obstacle = 0

// The obstacles are bits, in the order in which a refusal names them.
const (
	offline obstacle = 1 << iota
	excluded
	noStorage
	tagNotUnique
	tooManyGroups
	tagMissing
	tagUnwanted
)

var obstacleTexts = [...]string{
	"peer offline", "exclude tag set", "insufficient storage", "server tag not unique", "miscellaneous issue", "tags not matched", "tags excluded",
}

// refusal collects the obstacles of all servers that were considered for a stream.
type refusal struct {
	obstacles obstacle
	tags      map[obstacle][]string // of the placement, for tagMissing and tagUnwanted
}

// add notes the obstacle of one server. tag counts for tagMissing and tagUnwanted only.
func (r *refusal) add(o obstacle, tag string) {
	r.obstacles |= o
	if o != tagMissing && o != tagUnwanted || slices.Contains(r.tags[o], tag) {
		return
	}
	if r.tags == nil {
		r.tags = make(map[obstacle][]string)
	}
	r.tags[o] = append(r.tags[o], tag)
}

// String returns the description of error 10005. [JC-31]
func (r *refusal) String() string {
	parts := []string{"no suitable peers for placement"}
	for i, text := range obstacleTexts {
		o := obstacle(1) << i
		if tags := r.tags[o]; len(tags) > 0 {
			text += " ['" + strings.Join(slices.Sorted(slices.Values(tags)), "', '") + "']"
		}
		if r.obstacles&o != 0 {
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, ", ")
}
