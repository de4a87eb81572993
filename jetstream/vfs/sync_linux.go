package vfs

import (
	"os"
	"syscall"
	_ "unsafe" // for go:linkname

	"golang.org/x/sys/unix"
)

// syncData syncs a file with fdatasync, which flushes the data and any change of size, but not the timestamps. On a
// preallocated file this avoids the file system journal commit that fsync would cause.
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

// startWriteback makes the kernel begin to write the first n bytes of a file, and does not wait for the disk.
func startWriteback(f *os.File, n int64) {
	conn, err := f.SyscallConn()
	if err != nil {
		return
	}
	// Without a flag to wait, the call leaves a write error for the next sync to report. [sync_file_range(2)]
	_ = conn.Control(func(fd uintptr) { _ = unix.SyncFileRange(int(fd), 0, n, unix.SYNC_FILE_RANGE_WRITE) })
}

// allocate takes the disk space for the first n bytes of a file, and extends it with zeros if it is shorter.
func allocate(f *os.File, n int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, n) }

// fdatasync is like syscall.Fdatasync, but hands the goroutine's processor (the runtime's P) to other goroutines
// immediately. During an ordinary system call, the runtime hands over the P only after its monitor thread (sysmon) has
// twice found the call still running. With that delay, streams that sync at the same time would hold up each other and
// the network I/O.
//
// The directives below are needed because the stack must not grow, and no race instrumentation may run, between
// entersyscallblock and exitsyscall.
//
//go:nosplit
//go:norace
func fdatasync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	exitsyscall()
	return errno
}

// The following two functions are internal to the Go runtime. The Go team has promised to keep them and their
// signatures, because other packages link to them (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
