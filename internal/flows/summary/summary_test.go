package summary

import (
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

const ms = time.Millisecond

func times(n uint64, d time.Duration) (h flows.Histogram) {
	if d > 0 {
		h.Observe(d, n)
	}
	return h
}

func requests(n, failed uint64, took time.Duration) flows.Counts {
	return flows.Counts{Messages: n, Requests: n, Errors: failed, Took: times(n, took)}
}

// flow returns a flow with one instance for each of the counts.
func flow(key flows.Key, counts ...flows.Counts) flows.Flow {
	f := flows.Flow{Key: key}
	for i, c := range counts {
		f.Counts.Add(c)
		f.Instances = append(f.Instances, flows.InstanceCounts{Instance: flows.Instance{Server: "A", CID: uint64(i + 1), Name: key.Client}, Counts: c})
	}
	return f
}

func sender(client string, counts ...flows.Counts) flows.Flow {
	return flow(flows.Key{Role: flows.Send, Client: client, Subject: "price.*"}, counts...)
}

func TestGreatestChangeComesFirst(t *testing.T) {
	start := time.Unix(1e9, 0)
	usual := requests(100, 0, 20*ms)
	before := &flows.Report{Since: start, Until: start.Add(time.Minute), Flows: []flows.Flow{
		sender("same", usual), sender("slower", usual), sender("failing", usual), sender("busier", usual), sender("gone", usual),
	}}
	now := &flows.Report{Since: start, Until: start.Add(2 * time.Minute), Flows: []flows.Flow{
		sender("same", requests(200, 0, 20*ms)), sender("slower", requests(200, 0, 40*ms)), sender("failing", requests(200, 100, 20*ms)),
		sender("busier", requests(800, 0, 20*ms)), sender("new", requests(50, 0, ms)), sender("rare", requests(1, 0, ms)),
	}}
	changes := Compare(now, before)
	var got []string
	for _, c := range changes {
		got = append(got, c.Client+":"+c.What)
	}
	if want := []string{"failing:errors", "gone:vanished", "new:appeared", "busier:rate", "slower:time", "rare:", "same:"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if c := changes[0]; c.Now.ErrorShare != 0.5 || c.Before.ErrorShare != 0 || c.Now.Rate != c.Before.Rate {
		t.Errorf("the figures are %+v", c)
	}
}
