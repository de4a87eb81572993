package access

import (
	"fmt"
	"testing"
)

// The cache of publish permission checks has a bounded size, and is cleared when it is used with different permissions.
func TestCache(t *testing.T) {
	var c Cache
	before, after := compile(t, Rules{PublishAllow: []string{"a.>"}}), compile(t, Rules{PublishAllow: []string{"b"}})
	for i := range 3 * maxCachedSubjects {
		if !c.MayPublish(before, fmt.Appendf(nil, "a.%d", i)) {
			t.Fatal("refused")
		}
		if len(c.allowed) > maxCachedSubjects {
			t.Fatalf("%d subjects are remembered", len(c.allowed))
		}
	}
	if c.MayPublish(after, []byte("a.1")) || !c.MayPublish(after, []byte("b")) {
		t.Error("the old rules still count")
	}
}
