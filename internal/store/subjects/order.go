package subjects

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
)

// maxLeafIDs is the number of IDs at which a leaf is split. An insertion moves half a leaf, and a split moves half the
// list of leaves; this size balances the two at millions of subjects.
const maxLeafIDs = 512

// order lists the IDs of a Table in the byte order of their names, so that the subjects with a common prefix are
// adjacent. It is a B+ tree of two levels, and takes 8 to 16 bytes for each subject.
type order struct {
	leaves []leaf // none is empty
	// lastLeaf is the leaf of the latest insertion. New subjects often have a counter or a time in their names, and
	// then belong in the same leaf.
	lastLeaf int
}

// leaf has the subjects whose names are at least its fence, and below the fence of the next leaf.
type leaf struct {
	fence string // empty in the first leaf
	keys  []sortKey
	// If hasHeads is set, the heads of the keys are taken at depth, which is the length of the prefix that both fences
	// share. A search then reads few names, each of which would be a cache miss. The next insertion sets the heads.
	depth    int32
	hasHeads bool
}

// position is a place in an order. At the end of the order, leaf is the number of leaves.
type position struct{ leaf, index int }

// findLeaf returns the leaf in which name belongs. It tries the leaf given as guess first. The order must not be empty.
func (o *order) findLeaf(name []byte, guess int) int {
	beginsAbove := func(i int) bool { return o.leaves[i].fence > string(name) }
	if (guess+1 == len(o.leaves) || beginsAbove(guess+1)) && !beginsAbove(guess) {
		return guess
	}
	return sort.Search(len(o.leaves), beginsAbove) - 1
}

// searchLeaf returns the number of subjects in l whose names are below name, which must belong in l.
func (t *Table) searchLeaf(l *leaf, name []byte) int {
	head := makeSortKey(name, int(l.depth), 0).head()
	return sort.Search(len(l.keys), func(i int) bool {
		if k := l.keys[i]; l.hasHeads && k.head() != head {
			return k.head() > head
		}
		return bytes.Compare(t.Name(l.keys[i].id()), name) >= 0
	})
}

// seek returns the position of the first name that is not below name. guess is as for findLeaf.
func (t *Table) seek(name []byte, guess int) position {
	if len(t.order.leaves) == 0 {
		return position{}
	}
	i := t.order.findLeaf(name, guess)
	return t.order.wrap(position{i, t.searchLeaf(&t.order.leaves[i], name)})
}

// wrap turns the position after the last ID of a leaf into the first position of the next leaf.
func (o *order) wrap(p position) position {
	if p.index == len(o.leaves[p.leaf].keys) {
		return position{leaf: p.leaf + 1}
	}
	return p
}

// insertInOrder adds a new subject to the order.
func (t *Table) insertInOrder(id ID) {
	o, name := &t.order, t.Name(id)
	if len(o.leaves) == 0 {
		t.appendInOrder(id)
		return
	}
	o.lastLeaf = o.findLeaf(name, o.lastLeaf)
	l := &o.leaves[o.lastLeaf]
	if !l.hasHeads {
		t.setHeads(o.lastLeaf)
	}
	l.keys = slices.Insert(l.keys, t.searchLeaf(l, name), makeSortKey(name, int(l.depth), id))
	if len(l.keys) >= maxLeafIDs {
		upper := append(make([]sortKey, 0, maxLeafIDs), l.keys[maxLeafIDs/2:]...)
		l.keys, l.hasHeads = l.keys[:maxLeafIDs/2], false
		o.leaves = slices.Insert(o.leaves, o.lastLeaf+1, leaf{fence: string(t.Name(upper[0].id())), keys: upper})
	}
}

// setHeads sets the heads of the keys in the ith leaf.
func (t *Table) setHeads(i int) {
	l := &t.order.leaves[i]
	upper := ""
	depth := 0
	if i+1 < len(t.order.leaves) {
		upper = t.order.leaves[i+1].fence
	}
	for depth < min(len(l.fence), len(upper)) && l.fence[depth] == upper[depth] {
		depth++
	}
	for j, k := range l.keys {
		l.keys[j] = makeSortKey(t.Name(k.id()), depth, k.id())
	}
	l.depth, l.hasHeads = int32(depth), true
}

// appendInOrder adds a subject whose name is above all others, to an order in which no leaf has heads. It leaves space
// in each leaf for later insertions.
func (t *Table) appendInOrder(id ID) {
	o := &t.order
	switch n := len(o.leaves); {
	case n == 0:
		o.leaves = []leaf{{}} // most streams have few subjects, so the first leaf grows as needed
	case len(o.leaves[n-1].keys) >= maxLeafIDs*7/8:
		o.leaves = append(o.leaves, leaf{fence: string(t.Name(id)), keys: make([]sortKey, 0, maxLeafIDs)})
	}
	last := &o.leaves[len(o.leaves)-1]
	last.keys = append(last.keys, sortKey(id))
}

// rebuildOrder sorts all subjects at once, which is several times faster than inserting each.
func (t *Table) rebuildOrder() {
	keys := make([]sortKey, t.Len())
	for id := range keys {
		keys[id] = sortKey(id)
	}
	t.sortByName(keys, 0)
	t.order = order{}
	for _, k := range keys {
		t.appendInOrder(k.id())
	}
}

// sortKey has four bytes of a subject's name, its head, in the upper half, and the subject's ID in the lower half. Keys
// with different heads can be compared without reading the names.
type sortKey uint64

// makeSortKey returns the key whose head begins at the given depth of name. A short name is padded with zeros.
func makeSortKey(name []byte, depth int, id ID) sortKey {
	var head [4]byte
	copy(head[:], name[min(depth, len(name)):])
	return sortKey(binary.BigEndian.Uint32(head[:]))<<32 | sortKey(id)
}

func (k sortKey) id() ID       { return ID(k) }
func (k sortKey) head() uint32 { return uint32(k >> 32) }

// sortByName sorts subjects whose names agree in the first depth bytes, if short names are padded with zeros.
func (t *Table) sortByName(keys []sortKey, depth int) {
	// maxDepth ends the recursion for names that differ only in trailing zeros.
	const fewKeys, maxDepth = 4, 256
	if len(keys) <= fewKeys || depth >= maxDepth {
		slices.SortFunc(keys, func(a, b sortKey) int { return bytes.Compare(t.Name(a.id()), t.Name(b.id())) })
		return
	}
	for i, k := range keys {
		keys[i] = makeSortKey(t.Name(k.id()), depth, k.id())
	}
	slices.Sort(keys)
	for len(keys) > 0 {
		n := 1
		for n < len(keys) && keys[n].head() == keys[0].head() {
			n++
		}
		if n > 1 {
			t.sortByName(keys[:n], depth+4)
		}
		keys = keys[n:]
	}
}
