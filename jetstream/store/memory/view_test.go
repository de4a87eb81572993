package memory

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// A view fails rather than lack a message or keep any amount of memory. What it has read no longer counts. [J-120]
func TestViewLimitsItsMemory(t *testing.T) {
	for name, c := range map[string]struct {
		purges []store.Purge
		want   error
	}{
		"a few at a time": {[]store.Purge{{Seq: 2}, {Seq: 3}, {Seq: 4}, {Seq: 5}, {Seq: 6}}, nil},
		"many":            {[]store.Purge{{Keep: 1}}, store.ErrViewOutdated},
		"all":             {[]store.Purge{{}}, store.ErrViewOutdated},
	} {
		s, recs := Open(store.Limits{}, 1), make([]store.Record, 10)
		for i := range recs {
			recs[i].SetBody([]byte("a"), nil, make([]byte, 1000))
		}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		v := s.OpenView(3000).(*view)
		for _, p := range c.purges {
			if _, err := s.Purge(p); err != nil {
				t.Fatal(err)
			}
			if _, err := v.Next(); !errors.Is(err, c.want) || len(v.retained) > 0 {
				t.Errorf("%s: %v with %d messages retained, want %v with none", name, err, len(v.retained), c.want)
			}
		}
	}
}
