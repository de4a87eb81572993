package route

import "testing"

// The table of route.md 7.3.
func TestSlots(t *testing.T) {
	for account, want := range map[string][3]int{
		"APP": {0, 1, 4}, "BPP": {1, 0, 0}, "$SYS": {0, 0, 0}, "$G": {0, 2, 3}, "ACC1": {1, 2, 2},
	} {
		if got := [3]int{PoolSlot(account, 2), PoolSlot(account, 3), PoolSlot(account, 5)}; got != want {
			t.Errorf("%s is in the slots %v of pools of 2, 3 and 5, want %v", account, got, want)
		}
		if PoolSlot(account, 1) != 0 || PoolSlot(account, 0) != 0 {
			t.Errorf("%s is not in the only slot", account)
		}
	}
}
