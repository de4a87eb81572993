package memlimit

import (
	"errors"
	"io/fs"
	"os"
	"runtime/debug"
	"sync"
	"syscall"
)

const (
	// minSoftBytes is the lowest GOMEMLIMIT by which buffers are sized. A lower one asks for an eager collector;
	// nothing kills the process for exceeding it.
	minSoftBytes = 128 << 20
	// minOwnBytes is what the process counts on, whatever the other processes of its container take.
	minOwnBytes = 64 << 20
	// The other processes change the limit only by more than one part in this many.
	othersStepDivisor = 32
)

// container is what the budget was last set by.
var container struct {
	// Immutable after Apply.
	root      fs.FS // nil before Apply
	softBytes int64 // GOMEMLIMIT, or None
	setsSoft  bool  // the user has not set GOMEMLIMIT

	mu         sync.Mutex // guards the fields below
	limitBytes int64
	ownBytes   int64 // limitBytes without the other processes
}

// Apply gives the usable part of the container's limit to Go's collector, unless GOMEMLIMIT is set, and sizes buffers
// by the lower of the two. Call it before a server starts.
func Apply() {
	c := &container
	c.root = os.DirFS("/")
	c.softBytes = debug.SetMemoryLimit(-1)
	c.setsSoft = os.Getenv("GOMEMLIMIT") == ""
	Refresh()
}

// IsApplied reports whether Apply has been called.
func IsApplied() bool { return container.root != nil }

// Container returns the memory limit of the process's container or systemd unit in bytes, or None. After Apply, only
// Refresh changes it.
func Container() int64 {
	if !IsApplied() {
		return findCgroup(os.DirFS("/")).limitBytes
	}
	container.mu.Lock()
	defer container.mu.Unlock()
	return container.limitBytes
}

// Refresh reads the container's limit and what the kernel charges to it again, and adjusts the budget. It returns the
// limit in bytes, or None. Call it about once a second if IsApplied.
func Refresh() int64 {
	c := &container
	c.mu.Lock()
	defer c.mu.Unlock()
	files := &kernelFiles{FS: c.root}
	group := findCgroup(files)
	found := group.readCharges(files)
	if files.lacksDescriptors && c.limitBytes != 0 {
		return c.limitBytes
	}
	recordCharges(found)
	own := max(group.limitBytes-found.processes, min(group.limitBytes, minOwnBytes))
	if group.limitBytes == c.limitBytes && max(own-c.ownBytes, c.ownBytes-own) <= own/othersStepDivisor {
		return c.limitBytes
	}
	isLowered := group.limitBytes < c.limitBytes
	c.limitBytes, c.ownBytes = group.limitBytes, own
	usable := usableBytes(own)
	GuardHeap(usable)
	SizeBuffers(min(usable, max(c.softBytes, minSoftBytes)))
	if isLowered {
		debug.FreeOSMemory() // an idle server would keep its garbage for minutes
	}
	return c.limitBytes
}

// kernelFiles notes whether a file that seems to be missing could only not be opened.
type kernelFiles struct {
	fs.FS
	lacksDescriptors bool
}

// Open implements fs.FS.
func (k *kernelFiles) Open(name string) (fs.File, error) {
	f, err := k.FS.Open(name)
	k.lacksDescriptors = k.lacksDescriptors || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	return f, err
}

// usableBytes returns the part of a container's limit that the Go runtime may use. The rest is for the executable's
// pages and the page cache.
func usableBytes(container int64) int64 {
	if container == None {
		return None
	}
	return container / 10 * 9
}

// StorableBytes returns how many bytes of messages the memory streams can hold: what fits into the container, and at
// most 75 % of GOMEMLIMIT. Small messages take more than they count for, and can be refused earlier; see IsShort.
func StorableBytes() int64 {
	if !IsApplied() {
		return storableBytes(Container(), debug.SetMemoryLimit(-1))
	}
	return storableBytes(Container(), container.softBytes)
}

func storableBytes(containerBytes, softBytes int64) int64 {
	if containerBytes == None {
		return softBytes / 4 * 3
	}
	const serverBytes = 64 << 20 // the server itself, with its caches
	usable := usableBytes(containerBytes)
	heap := usable - reserveBytes(usable)
	return min(heap-min(heap/8, serverBytes), softBytes/4*3)
}
