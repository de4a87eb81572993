package drops

// place is the position of an element in its ranking.
type place struct{ index int }

func (p *place) setIndex(i int) { p.index = i }

// ranked is an element of a ranking.
type ranked[T any] interface {
	outranks(other T) bool
	setIndex(i int)
}

// ranking is a heap.Interface whose first element outranks all others.
type ranking[T ranked[T]] []T

// Len implements heap.Interface.
func (r ranking[T]) Len() int { return len(r) }

// Less implements heap.Interface.
func (r ranking[T]) Less(i, j int) bool { return r[i].outranks(r[j]) }

// Swap implements heap.Interface.
func (r ranking[T]) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].setIndex(i)
	r[j].setIndex(j)
}

// Push implements heap.Interface.
func (r *ranking[T]) Push(x any) {
	x.(T).setIndex(len(*r))
	*r = append(*r, x.(T))
}

// Pop implements heap.Interface.
func (r *ranking[T]) Pop() any {
	last := len(*r) - 1
	x := (*r)[last]
	clear((*r)[last:])
	*r = (*r)[:last]
	return x
}
