package jetstream

import "testing"

func TestReleasesOnlyAfterABurst(t *testing.T) {
	const mb = 1 << 20
	var g memoryReleaser
	var allocated uint64
	// releases feeds ten heap samples to g, and returns how often memory was released. perLook is the bytes allocated
	// between two samples, held is the initial heap size, and live is the heap size after a release.
	releases := func(perLook, held, live uint64) (n int) {
		for range 10 {
			allocated += perLook
			if g.sampleHeap(allocated, held) {
				n = n + 1
				held = live
				g.baselineHeapBytes = live
			}
		}
		return n
	}
	for _, c := range []struct {
		what                string
		perLook, held, live uint64
		want                int
	}{
		{"a small idle process", 0, 10 * mb, 10 * mb, 0},
		{"during a burst", 50 * mb, 200 * mb, 0, 0},
		{"after it", mb, 200 * mb, 20 * mb, releasesPerBurst},
		{"idle again", mb, 30 * mb, 20 * mb, 0},
		{"another burst", 50 * mb, 200 * mb, 0, 0},
		{"other work after it", 10 * mb, 200 * mb, 20 * mb, releasesPerBurst},
		{"a steady load", 10 * mb, 200 * mb, 20 * mb, 0},
		{"a heap that stays large", 0, 1000 * mb, 1000 * mb, releasesPerBurst},
		{"a little more of it", 0, 1100 * mb, 1000 * mb, 0},
		{"a burst in a small heap", 50 * mb, 20 * mb, 0, 0},
		{"its slower part", 10 * mb, 100 * mb, 60 * mb, releasesPerBurst},
		{"its end", mb, 80 * mb, 10 * mb, releasesPerBurst},
		{"idle after that", mb, 20 * mb, 10 * mb, 0},
	} {
		if got := releases(c.perLook, c.held, c.live); got != c.want {
			t.Errorf("%s: %d releases, want %d", c.what, got, c.want)
		}
	}
}
