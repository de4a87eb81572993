package diagnosis

import (
	"iter"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// [I-16]
func TestLooksMisspelled(t *testing.T) {
	for want, pairs := range map[bool][]string{
		true: {
			"orders.craeted orders.created", "orders.nwe orders.new", "order.new orders.new", "orders.canceled orders.cancelled",
			"Orders.> orders.new.1", "orders.*.shpped orders.17.shipped", "orders.order_paid orders.order-paid",
			"orders.created orders.created.eu", "orders.* orders.eu.created", "orders.created.> orders.created",
		},
		false: {
			"orders.refunded orders.created", "orders.unpaid orders.paid", "orders.de orders.dk", "orders.4711 orders.4712",
			"orders.v2.> orders.v1.new", "jobs.tenant-a jobs.tenant-b", "jobs.mail jobs.fail", "orders.eu.craeted orders.us.created",
			"orders.created.eu orders.created",
		},
	} {
		for _, pair := range pairs {
			filter, stored, _ := strings.Cut(pair, " ")
			matching := func(f string) iter.Seq[string] {
				return func(yield func(string) bool) {
					if subject.Matches(stored, f) {
						yield(stored)
					}
				}
			}
			if LooksMisspelled([]string{filter}, matching) != want {
				t.Errorf("filter %s, subject %s: want %v", filter, stored, want)
			}
		}
	}
}

func FuzzIsMistyped(f *testing.F) {
	f.Add("created", "craeted")
	f.Add("\u212aab", "kab\xff") // case folding changes their lengths
	f.Fuzz(func(t *testing.T, a, b string) {
		if isMistyped(a, b) != isMistyped(b, a) {
			t.Errorf("the order of %q and %q matters", a, b)
		}
	})
}
