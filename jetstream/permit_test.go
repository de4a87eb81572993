package jetstream

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// A permit serves one request about one stream, within its lifetime. [I-3]
func TestPermitServesOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p permits
		p.add("A", "1")
		p.add("A", "2")
		if p.take("B", "1") || p.take("A", "3") {
			t.Error("a permit has served another stream or request")
		}
		if first, second := p.take("A", "1"), p.take("A", "1"); !first || second {
			t.Errorf("the request is permitted: %v, and its replay: %v", first, second)
		}
		time.Sleep(permitLifetime)
		if p.take("A", "2") {
			t.Error("a permit has outlived its lifetime")
		}
	})
}

func TestPermitsAreBounded(t *testing.T) {
	var p permits
	for i := range maxPermits + 1 {
		p.add("A", strconv.Itoa(i))
	}
	if len(p.unused) != maxPermits || p.take("A", "0") || !p.take("A", "1") {
		t.Errorf("%d permits, want the last %d", len(p.unused), maxPermits)
	}
}
