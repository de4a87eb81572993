package consumer

// maxNames is how many names a Names holds.
const maxNames = 1024

// Names is a set of consumers' names in bounded memory. Its zero value is empty.
type Names struct{ set map[string]bool }

// Add adds a name.
func (n *Names) Add(name string) {
	if n.set == nil {
		n.set = make(map[string]bool)
	}
	if len(n.set) < maxNames {
		n.set[name] = true
	}
}

// MayHave reports whether a name may have been added. Once the set is full, any may.
func (n *Names) MayHave(name string) bool { return n.set[name] || len(n.set) == maxNames }
