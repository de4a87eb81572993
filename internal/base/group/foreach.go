package group

import "sync/atomic"

// ForEach calls do for each item, on up to limit goroutines with the given name, and waits for them.
func ForEach[T any](name string, items []T, limit int, do func(T)) {
	var g Group
	var taken atomic.Int64
	for range min(len(items), limit) {
		g.Go(name, func() {
			for n := taken.Add(1); n <= int64(len(items)); n = taken.Add(1) {
				do(items[n-1])
			}
		})
	}
	g.Wait()
}
