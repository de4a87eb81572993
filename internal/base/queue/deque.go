package queue

// This file is on the hot path of message handling.

// Deque is a queue that reuses its memory. It is not safe for concurrent use.
type Deque[T any] struct {
	list []T
	head int // index of the first value; the elements before it are zeroed
}

// Push appends a value. When the slice is full and popped values take up at least half of it, Push moves the remaining
// values to the front. Otherwise a queue that never becomes empty, such as a slow consumer's, would grow forever.
func (q *Deque[T]) Push(v T) {
	if q.head > 0 && len(q.list) == cap(q.list) && q.head >= len(q.list)/2 {
		n := copy(q.list, q.list[q.head:])
		clear(q.list[n:])
		q.list, q.head = q.list[:n], 0
	}
	q.list = append(q.list, v)
}

// Pop removes and returns the first value. It returns the zero value if the queue is empty.
func (q *Deque[T]) Pop() (v T) {
	if q.head == len(q.list) {
		return v
	}
	var zero T
	v, q.list[q.head] = q.list[q.head], zero
	q.head++
	if q.head == len(q.list) {
		q.list, q.head = q.list[:0], 0
	}
	return v
}

// PushFront inserts v at the front of the queue.
func (q *Deque[T]) PushFront(v T) {
	if q.head > 0 {
		q.head--
		q.list[q.head] = v
		return
	}
	q.list = append(q.list, v)
	copy(q.list[1:], q.list)
	q.list[0] = v
}

// Len returns the number of values in the queue.
func (q *Deque[T]) Len() int { return len(q.list) - q.head }

// Items returns the items in order. The result is valid until the queue changes.
func (q *Deque[T]) Items() []T { return q.list[q.head:] }
