package redo

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
)

func sampleLog(dirs ...string) []byte {
	m := marker{1, 2, 3, 4, 5, 6, 7, 8}
	b := encodeHeader(m)
	for _, dir := range dirs {
		b = appendRecord(b, m, &record{dir: dir, off: format.DataStart, batch: []byte("batch")})
	}
	return b
}

// A damaged byte costs at most the record that it is in, and the loss is reported.
func TestDamageCostsOneRecord(t *testing.T) {
	for i := range sampleLog("a", "b", "c") {
		b, want := sampleLog("a", "b", "c"), 3
		b[i] ^= 0x55
		if i >= recordsStart {
			want = 2
		}
		if c := parseLog(b); len(c.recordsByDir) != want || (c.unreadableBytes > 0) != (want < 3) || c.isForeign {
			t.Errorf("damage at %d: %+v", i, c)
		}
	}
}

// Unreadable bytes count as damage only if they cannot be in the last group.
func TestDamageIsToldFromAnUnfinishedWrite(t *testing.T) {
	for last, want := range map[string]bool{"c": false, "b": true} {
		b := sampleLog("a", "b", last)
		b[recordsStart] = 0
		if parseLog(b).isDamaged != want {
			t.Errorf("last record of %s: damaged is not %v", last, want)
		}
	}
}

func FuzzParseLog(f *testing.F) {
	f.Add(sampleLog("a", "../b", "/c"))
	f.Add(sampleLog()[:headerBytes+1])
	f.Fuzz(func(t *testing.T, b []byte) {
		m, _ := parseHeader(b)
		for dir, records := range parseLog(b).recordsByDir {
			for _, r := range records {
				if !filepath.IsLocal(dir) || !bytes.HasPrefix(b[r.logOff:], appendRecord(nil, m, &r)) {
					t.Errorf("accepted %+v", r)
				}
			}
		}
	})
}
