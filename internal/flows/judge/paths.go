package judge

import (
	"slices"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxHops limits the paths that are followed from one place.
const maxHops = 100

// PlaceOf returns the subject or stream of a flow.
func PlaceOf(k flows.Key) flows.Place {
	if k.Role == flows.Consume {
		return flows.Place{Account: k.Account, Stream: k.Stream}
	}
	return flows.Place{Account: k.Account, Subject: k.Subject}
}

// Meet reports whether one message can be at both places.
func Meet(a, b flows.Place) bool {
	if a.Account != b.Account || a.Stream != "" || b.Stream != "" {
		return a == b
	}
	return a == b || (subject.Valid(a.Subject) && subject.Valid(b.Subject) && subject.Overlaps(a.Subject, b.Subject))
}

// IsMappedAway reports whether no message that is published at a place stays there.
func IsMappedAway(paths []flows.Path, place flows.Place) (isAway bool) {
	for _, p := range paths {
		if p.Kind != "mapping" || !Meet(place, p.From) {
			continue
		}
		if p.From == p.To {
			return false
		}
		isAway = isAway || subject.IsSubset(place.Subject, p.From.Subject)
	}
	return isAway
}

// Follow returns the hops that messages can take from start, or against their direction. The From of each hop is start
// or the To of an earlier one.
func Follow(paths []flows.Path, start flows.Place, isUpstream bool) (hops []flows.Path) {
	reached := []flows.Place{start}
	isAway := !isUpstream && IsMappedAway(paths, start)
	for i := 0; i < len(reached); i++ {
		for _, p := range paths {
			// A mapping comes before all other paths, and only then.
			isSkipped := (p.Kind == "mapping" && i > 0) || (p.Kind != "mapping" && i == 0 && isAway)
			if isUpstream {
				p.From, p.To = p.To, p.From
			}
			if (isSkipped && !isUpstream) || p.From == p.To || len(hops) == maxHops || !Meet(reached[i], p.From) {
				continue
			}
			// An import that renames nothing passes on only what has come, however wide its subject is.
			if p.From.Subject == p.To.Subject && subject.Valid(p.To.Subject) {
				p.To.Subject, _ = subject.Intersect(reached[i].Subject, p.To.Subject)
			}
			p.From = reached[i]
			hops = append(hops, p)
			if !slices.Contains(reached, p.To) {
				reached = append(reached, p.To)
			}
		}
	}
	return hops
}

// PlacesAround returns the place of a flow, and those that its messages go to or come from.
func PlacesAround(paths []flows.Path, k flows.Key) []flows.Place {
	places := []flows.Place{PlaceOf(k)}
	for _, hop := range Follow(paths, places[0], k.Role != flows.Send) {
		places = append(places, hop.To)
	}
	return places
}
