// Package memlimit keeps the process within the memory limit of its container, with one budget.
//
// All servers of a process share one heap, so the budget is global. It has no effect until Apply is called, which only
// the midge command does: the heap of a program that embeds a server is that program's to manage. The budget follows
// the limit when it changes. Memory is charged in one of three ways:
//
//   - What is kept, such as indexes, message ids, consumers and connections, is measured, so it cannot be forgotten.
//     That includes what the kernel charges and cannot reclaim, such as files in a tmpfs.
//   - Queues can grow faster than the heap can be measured. Each kind charges a Share, and has what the rest leaves.
//   - Diagnostic records charge Records. They get what data leaves, and never count against it.
//
// As memory gets short, records and Slack are given up first. Then the queues shrink, which pushes back on their
// senders. At last IsShort, IsFull and IsExhausted tell the server to refuse what is new. All of this ends when memory
// is free.
package memlimit
