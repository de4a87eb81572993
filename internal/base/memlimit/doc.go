// Package memlimit keeps the process within the memory limit of its container.
//
// All servers of a process share one heap, so the state of this package is global. It has no effect until Apply is
// called, which only the midge command does: the heap of a program that embeds a server is that program's to manage.
// After Apply, there are three defenses:
//
//   - Go's collector knows the limit, so garbage does not count.
//   - Buffers are sized by the limit. Cap sizes a single one, and a Budget is shared by all queues of one kind.
//   - What grows with the stored data is measured. IsShort and IsExhausted tell streams when to refuse messages.
package memlimit
