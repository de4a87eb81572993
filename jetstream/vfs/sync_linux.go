package vfs

import (
	"os"
	"syscall"
	_ "unsafe" // for go:linkname
)

// syncData uses fdatasync: the size is flushed when it has changed, times are
// not. On a preallocated file that saves the journal commit of fsync.
func syncData(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	errno := syscall.EINTR
	err = conn.Control(func(fd uintptr) {
		for errno == syscall.EINTR {
			errno = fdatasync(fd)
		}
	})
	if err != nil {
		return err
	}
	if errno != 0 {
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: errno}
	}
	return nil
}

// fdatasync is syscall.Fdatasync, but gives the goroutine's processor to others at once. After an
// ordinary system call the runtime does that only when its monitor thread has seen the call twice, so
// streams that sync at the same time would hold up each other and the network.
//
// The stack must not grow between the two calls of the runtime, and nothing may be instrumented.
//
//go:nosplit
//go:norace
func fdatasync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	exitsyscall()
	return errno
}

// The runtime keeps these two and their signatures for other packages (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
