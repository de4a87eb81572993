package meta

import (
	"slices"
	"strings"
)

// rejectionReason is a reason why a replica cannot be placed on a server.
type rejectionReason uint8

const noObstacle rejectionReason = 0

// Each rejectionReason is one bit. They are declared in the order in which the error description lists them.
const (
	serverOffline  rejectionReason = 1 << iota
	serverExcluded                 // the server has NoNewReplicasTag
	insufficientStorage
	tagNotUnique  // another replica's server has the same unique tag
	tooManyGroups // the server exceeds max_ha_assets
	tagMissing
	tagUnwanted // the server has a tag that the placement excludes with "!tag"
	sizeIsZero  // the server takes no streams of that kind of storage; listed as insufficientStorage, with a remedy at the end
)

var obstacleTexts = [...]string{
	"peer offline", "exclude tag set", "insufficient storage", "server tag not unique", "miscellaneous issue", "tags not matched", "tags excluded",
}

// placementFailure collects the reasons why servers were rejected for a stream's replicas.
type placementFailure struct {
	obstacles  rejectionReason              // the set of reasons, one bit each
	tags       map[rejectionReason][]string // the placement tags that caused tagMissing or tagUnwanted
	zeroOption string                       // the option that caused sizeIsZero
}

// add records why one server was rejected. tag is used only if o is tagMissing or tagUnwanted, or as the option of
// sizeIsZero.
func (r *placementFailure) add(o rejectionReason, tag string) {
	if o == sizeIsZero {
		o, r.zeroOption = insufficientStorage, tag
	}
	r.obstacles |= o
	if (o != tagMissing && o != tagUnwanted) || slices.Contains(r.tags[o], tag) {
		return
	}
	if r.tags == nil {
		r.tags = make(map[rejectionReason][]string)
	}
	r.tags[o] = append(r.tags[o], tag)
}

// String returns the description for API error 10005, "no suitable peers for placement". [JC-31]
func (r *placementFailure) String() string {
	parts := []string{"no suitable peers for placement"}
	for i, text := range obstacleTexts {
		o := rejectionReason(1) << i
		if tags := r.tags[o]; len(tags) > 0 {
			text += " ['" + strings.Join(slices.Sorted(slices.Values(tags)), "', '") + "']"
		}
		if r.obstacles&o != 0 {
			parts = append(parts, text)
		}
	}
	if r.zeroOption != "" {
		parts = append(parts, r.zeroOption+" is 0: raise it, or use another kind of storage")
	}
	return strings.Join(parts, ", ")
}
