package layout

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func newRecord(name string, version int) ConsumerRecord {
	return ConsumerRecord{Name: name, Text: fmt.Appendf(nil, `{"name":%q,"start":%d,"config":{}}%s`, name, version, strings.Repeat(" ", 500))}
}

// readTexts returns the stored records by name.
func readTexts(t *testing.T, fs vfs.FS) map[string]string {
	t.Helper()
	texts := make(map[string]string)
	if err := EachConsumer(fs, "S", func(n ConsumerRecord) {
		if texts[n.Name] != "" {
			t.Errorf("%s is in two files", n.Name)
		}
		texts[n.Name] = string(n.Text)
	}); err != nil {
		t.Fatal(err)
	}
	return texts
}

func TestNewConsumersShareSyncs(t *testing.T) {
	var records []ConsumerRecord
	for i := range 1000 {
		records = append(records, newRecord(fmt.Sprint("C", i), 1))
	}
	syncs := 0
	disk := &vfs.Faults{FS: vfs.NewMem(), Hook: func(_ int, op vfs.Op, _ string) error {
		if op == vfs.OpSync || op == vfs.OpSyncDir {
			syncs++
		}
		return nil
	}}
	if err := new(ConsumerFiles).Write(disk, "S", records); err != nil {
		t.Fatal(err)
	}
	if n := len(readTexts(t, disk)); n != len(records) || syncs > 20 {
		t.Errorf("%d consumers took %d syncs", n, syncs)
	}
}

// A power failure during a Write leaves each consumer in its old or new state, and one after it in the new state. A
// Write that has failed can be repeated.
func TestConsumerFilesSurvivePowerFailures(t *testing.T) {
	from, to := testutil.SeedRange(10)
	for seed := from; seed < to; seed++ {
		rng, mem := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem()
		var files ConsumerFiles
		want := make(map[string]string)
		for step := range 20 {
			var records []ConsumerRecord
			old := maps.Clone(want)
			for range 1 + rng.IntN(12) {
				n := newRecord(fmt.Sprint("C", rng.IntN(20)), step)
				want[n.Name] = string(n.Text)
				if rng.IntN(2) == 0 {
					n.Text = nil
					delete(want, n.Name)
				}
				records = append(records, n)
			}
			var wrecks []*vfs.Mem
			failAt := rng.IntN(150)
			disk := &vfs.Faults{FS: mem, Hook: func(n int, op vfs.Op, _ string) error {
				if op == vfs.OpOpen || op == vfs.OpRead {
					return nil
				}
				wrecks = append(wrecks, mem.Crash(rng))
				if n == failAt {
					return vfs.ErrIO
				}
				return nil
			}}
			if files.Write(disk, "S", records) != nil {
				if err := files.Write(disk, "S", records); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
			}
			for _, wreck := range wrecks {
				got := readTexts(t, wreck)
				for i := range 20 {
					if name := fmt.Sprint("C", i); got[name] != old[name] && got[name] != want[name] {
						t.Fatalf("seed %d, step %d: %s is %.40q", seed, step, name, got[name])
					}
				}
			}
			if got := readTexts(t, mem.Crash(rng)); !maps.Equal(got, want) {
				t.Fatalf("seed %d, step %d: got %v, want %v", seed, step, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
			}
			if rng.IntN(4) == 0 {
				files.Reset() // as after a restart
			}
		}
	}
}

func FuzzParseSharedRecords(f *testing.F) {
	encode := func(records []ConsumerRecord) []byte {
		b, _ := encodeSharedRecords(nil, records) // only encryption can fail
		return b
	}
	f.Add(encode([]ConsumerRecord{{Name: "A", Text: []byte("{}")}, {Name: "B", Text: []byte("{}")}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		records, _ := parseSharedRecords(b)
		if again, ok := parseSharedRecords(encode(records)); !ok || len(again) != len(records) {
			t.Errorf("%d records have become %d", len(records), len(again))
		}
	})
}
