package diagnosis

import (
	"strings"
	"testing"
)

func TestRescueIsAdvisedOnlyWithoutAMajority(t *testing.T) {
	for _, tt := range []struct {
		servers, missing int
		want             bool
	}{{2, 1, true}, {3, 1, false}, {3, 2, true}, {4, 2, true}, {5, 2, false}, {5, 3, true}} {
		d := Leaderless{Servers: tt.servers, Missing: []string{"a", "b", "c"}[:tt.missing]}.Diagnose()
		if strings.Contains(d.Remedy, "rescue") != tt.want {
			t.Errorf("%d of %d servers are missing: %s", tt.missing, tt.servers, d.Remedy)
		}
	}
}
