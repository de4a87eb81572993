package drops

import "slices"

// DropVolatile deletes from items those about memory streams. They have subjects and ids of messages, which must not
// reach an archive. The items remember the result, because they may outlast their stream. isInMemory is called without
// a lock, and may be nil. [J-76]
func (h *History) DropVolatile(items []*Item, isInMemory func(account, stream string) bool) []*Item {
	var found []*Item
	for _, x := range items {
		if x.Reason == Unlisted.String() { // it has nothing of a message
			continue
		}
		if x.IsInMemory || (x.Stream != "" && isInMemory != nil && isInMemory(x.Account, x.Stream)) {
			found = append(found, x)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range found {
		if !x.isVolatile {
			CountUnwritten(x)
		}
		x.isVolatile = true
	}
	return slices.DeleteFunc(items, func(x *Item) bool { return x.isVolatile })
}
