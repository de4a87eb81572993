// Package bottleneck finds the locks and goroutines that limit how many cores a Go program can use. It needs no change
// to the program, only its source and its profiling port.
//
// It combines three sources:
//
//   - An execution trace, taken during a CPU profile, has the goroutine and the stack of each sample (record.go,
//     trace.go).
//   - The source tells which locks are held at each line of a stack (source.go, flow.go). A lock is whatever has the
//     methods Lock and Unlock, so there is no list of locks to maintain.
//   - A uprobe on the instruction that takes a lock shows the lock's address. That tells one shared lock from
//     the many instances of a lock that each stream has (instructions.go, probe_linux.go). Probes slow the program
//     down, so they are set in another run.
//
// In doubt, it overstates a share. A lock counts as held at a line if it is held on any path to that line. All its
// instances count as one if together they stay below 3%, or if no probe has seen them. Probes need Linux on amd64, and
// CAP_SYS_ADMIN. Goroutines of one name count as one unless two of them were seen to live at the same time.
//
// It does not see:
//
//   - exclusion by other means than a lock, such as a flag or a channel, and the locks of the runtime;
//   - read locks, and cache lines that move between cores;
//   - time without CPU use, such as a wait for the disk under a lock;
//   - a lock that a function leaves locked for a caller in another package, or for one that calls it through a
//     variable.
//
// There are 100 samples for each second of CPU time. With 400 samples, a share of 20% has a standard error of 2 points.
package bottleneck
