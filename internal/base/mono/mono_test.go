package mono

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestConversionsKeepTheReading(t *testing.T) {
	check := func(t *testing.T) {
		at := time.Now().Add(-time.Hour)
		if got := From(at).Time(); !got.Equal(at) || From(at) <= 0 || Since(From(at)) < time.Hour {
			t.Errorf("%v has become %d and then %v", at, From(at), got)
		}
	}
	check(t)
	synctest.Test(t, check)
}

func TestRenewAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Atomic
		for i, want := range []bool{true, false, true, false} {
			if got := a.RenewAfter(2 * time.Second); got != want {
				t.Errorf("after %d s: %v", i, got)
			}
			time.Sleep(time.Second)
		}
	})
}
