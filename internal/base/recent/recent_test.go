package recent

import (
	"slices"
	"testing"
)

func TestLatestAreKept(t *testing.T) {
	var list []int
	var m Map[int, int]
	for i := range 10 {
		list = Append(list, i, 3)
		m.Set(i, -i, 3)
	}
	if !slices.Equal(list, []int{7, 8, 9}) || m.Len() > 6 {
		t.Errorf("the list is %v, and the map has %d keys", list, m.Len())
	}
	for _, key := range list {
		value, _ := m.Get(key)
		m.Delete(key)
		if _, isLeft := m.Get(key); value != -key || isLeft {
			t.Errorf("key %d: value %d; left after Delete: %v", key, value, isLeft)
		}
	}
}
