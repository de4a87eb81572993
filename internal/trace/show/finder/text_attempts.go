package finder

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/jetstream/api"
)

// describeDeliveries returns a clause such as "2 deliveries to mailer" after lead. It names a client for all deliveries
// only if each is known to have gone to it. [I-90]
func describeDeliveries(lead string, c *api.ConsumerMessageState) string {
	if c.Deliveries == 0 {
		return ""
	}
	text := lead + wording.Thousands(c.Deliveries) + " deliveries"
	if c.Deliveries == 1 {
		text = lead + "1 delivery"
	}
	last := nameClient(c.Holder)
	if n := len(c.Attempts); n > 0 && c.Attempts[n-1].Delivery == c.Deliveries {
		last = nameClient(c.Attempts[n-1].Client)
	}
	isToOther := func(a api.Attempt) bool { return nameClient(a.Client) != last }
	isEachKnown := uint64(len(c.Attempts)) == c.Deliveries
	switch {
	case last == "":
		return text
	case c.Deliveries == 1, isEachKnown && !slices.ContainsFunc(c.Attempts, isToOther):
		return text + " to " + last
	}
	return text + ", the last to " + last
}

// nameClient returns the name or else the user of a client, or "". id may be nil.
func nameClient(id *api.ClientIdentity) string {
	if id == nil || cmp.Or(id.Name, id.User) == "" {
		return ""
	}
	return wording.Text(cmp.Or(id.Name, "user "+id.User))
}
