package explain

import (
	"cmp"
	"encoding/json"
	"slices"
)

// Fit leaves out receivers, and then steps and notes, until the answer's JSON has at most maxBytes. The verdict and its
// reason stay.
func (a *Answer) Fit(maxBytes int) {
	for exceeds(a, maxBytes) {
		switch {
		case len(a.Receivers) > 0:
			a.MoreReceivers += halveReceivers(&a.Receivers)
		case halve(&a.Notes)+halve(&a.Unknown)+halve(&a.Steps)+halve(&a.Nearest) == 0:
			return
		}
	}
}

// Fit is like [Answer.Fit]. It leaves out first what cannot change the verdict.
func (v *Visit) Fit(maxBytes int) {
	isUnsent := func(l Link) bool { return l.Arrival.Unsent }
	for exceeds(v, maxBytes) {
		switch {
		case halve(&v.Outages) > 0:
		case v.Denial != nil:
			v.Denial = nil
		case len(v.Receivers) > 1 && len(v.Receivers) >= len(v.Links):
			v.MoreReceivers += halveReceivers(&v.Receivers)
		case slices.ContainsFunc(v.Links, func(l Link) bool { return isUnsent(l) && l.Obstacle == nil }):
			v.Links = slices.DeleteFunc(v.Links, func(l Link) bool { return isUnsent(l) && l.Obstacle == nil })
		case halve(&v.Notes)+halve(&v.Steps)+halve(&v.OtherQueues) > 0:
		case len(v.Links) > 0:
			for _, l := range v.Links[len(v.Links)/2:] {
				if !isUnsent(l) {
					v.MoreLinks++
				}
			}
			halve(&v.Links)
		default:
			*v = Visit{Error: "its answer exceeds max_payload"}
			return
		}
	}
}

func exceeds(v any, maxBytes int) bool {
	text, err := json.Marshal(v)
	return err == nil && len(text) > maxBytes
}

// halve removes the second half of a list, and returns the number of removed elements.
func halve[T any](list *[]T) int {
	n := len(*list)
	*list = (*list)[:n/2]
	return n - n/2
}

// halveReceivers is like halve, but prefers to keep those that get the message, and streams.
func halveReceivers(list *[]Receiver) int {
	rank := func(r Receiver) (n int) {
		if r.Refused != "" {
			n += 2
		}
		if r.Stream == "" {
			n++
		}
		return n
	}
	slices.SortStableFunc(*list, func(a, b Receiver) int { return cmp.Compare(rank(a), rank(b)) })
	return halve(list)
}
