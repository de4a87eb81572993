package consumer

// maxNames is the maximum number of names that an ApproximateNameSet stores.
const maxNames = 1024

// ApproximateNameSet is an approximate set of consumer names that uses bounded memory. Its zero value is empty.
type ApproximateNameSet struct{ set map[string]bool }

// Add adds a name.
func (n *ApproximateNameSet) Add(name string) {
	if n.set == nil {
		n.set = make(map[string]bool)
	}
	if len(n.set) < maxNames {
		n.set[name] = true
	}
}

// MayHave reports whether name may have been added. Once the set is full, it returns true for every name.
func (n *ApproximateNameSet) MayHave(name string) bool { return n.set[name] || len(n.set) == maxNames }
