package bottleneck

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ringPages is the size of a probe's buffer, which is read only at the end. It holds about 260,000 hits.
const ringPages = 2048

// perfRegisters translates the numbers of registers in instructions to those of perf_event_open(2).
var perfRegisters = [16]int{0, 2, 3, 1, 7, 6, 4, 5, 16, 17, 18, 19, 20, 21, 22, 23}

// countAddresses probes instructions of a process for as long as wait takes. For each instruction, it adds to
// the map how often that has taken the lock at each address.
func countAddresses(pid int, counts map[lockInstruction]map[uint64]int, wait func()) error {
	probes, err := setProbes(pid, slices.Collect(maps.Keys(counts)))
	if err == nil {
		wait()
	}
	for _, p := range probes {
		err = errors.Join(err, unix.IoctlSetInt(p.fd, unix.PERF_EVENT_IOC_DISABLE, 0))
		p.countHits(pid, counts[p.instruction])
	}
	// The kernel takes many milliseconds to remove each probe.
	var removals sync.WaitGroup
	for _, p := range probes {
		removals.Go(func() { _, _ = unix.Munmap(p.ring), unix.Close(p.fd) }) // both are valid
	}
	removals.Wait()
	return err
}

// probe is a uprobe: it makes the kernel note a register each time that a CPU reaches an instruction. Hardware
// breakpoints would need fewer rights, but do not fire in some virtual machines.
type probe struct {
	instruction lockInstruction
	fd          int
	ring        []byte // a page of unix.PerfEventMmapPage, and then the records
}

// setProbes sets a probe for each instruction on each CPU that the process may use. One for each thread would take a
// minute to remove. It also returns the probes that it has set before an error.
func setProbes(pid int, instructions []lockInstruction) (probes []probe, err error) {
	var eventType uint32
	text, err := os.ReadFile("/sys/bus/event_source/devices/uprobe/type")
	if err == nil {
		_, err = fmt.Sscan(string(text), &eventType)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	var cpus unix.CPUSet
	if err := unix.SchedGetaffinity(pid, &cpus); err != nil {
		return nil, err
	}
	for cpu := 0; cpus.Count() > 0; cpu++ {
		if !cpus.IsSet(cpu) {
			continue
		}
		cpus.Clear(cpu)
		for _, instruction := range instructions {
			p, err := setProbe(eventType, pid, cpu, instruction)
			if err != nil {
				return probes, fmt.Errorf("%w: set a uprobe: %w", errors.ErrUnsupported, err)
			}
			probes = append(probes, p)
		}
	}
	return probes, nil
}

func setProbe(eventType uint32, pid, cpu int, instruction lockInstruction) (probe, error) {
	file := &fmt.Appendf(nil, "/proc/%d/exe\x00", pid)[0]
	var pinner runtime.Pinner
	pinner.Pin(file)
	defer pinner.Unpin()
	attributes := unix.PerfEventAttr{
		Type:             eventType,
		Size:             uint32(unsafe.Sizeof(unix.PerfEventAttr{})),
		Ext1:             uint64(uintptr(unsafe.Pointer(file))),
		Ext2:             instruction.fileOffset,
		Sample:           1, // every hit
		Sample_type:      unix.PERF_SAMPLE_TID | unix.PERF_SAMPLE_REGS_USER,
		Sample_regs_user: 1 << perfRegisters[instruction.register],
	}
	fd, err := unix.PerfEventOpen(&attributes, -1, cpu, -1, unix.PERF_FLAG_FD_CLOEXEC)
	if err != nil {
		return probe{}, err
	}
	// The kernel does not overwrite the unread records of a writable ring.
	ring, err := unix.Mmap(fd, 0, (1+ringPages)*os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return probe{}, errors.Join(err, unix.Close(fd))
	}
	return probe{instruction, fd, ring}, nil
}

// countHits reads the records of one process. Others may run the same executable.
//
//	0      4      6      8     12    16    24         32
//	| type | misc | size | PID | TID | ABI | register |
func (p probe) countHits(pid int, counts map[uint64]int) {
	const sampleBytes = 32
	header := (*unix.PerfEventMmapPage)(unsafe.Pointer(&p.ring[0]))
	records := p.ring[os.Getpagesize():][:header.Data_head]
	for len(records) > 0 {
		size := binary.NativeEndian.Uint16(records[6:])
		isSample := binary.NativeEndian.Uint32(records) == unix.PERF_RECORD_SAMPLE && size == sampleBytes
		if isSample && int(binary.NativeEndian.Uint32(records[8:])) == pid {
			counts[binary.NativeEndian.Uint64(records[24:])+uint64(p.instruction.offset)]++
		}
		records = records[size:]
	}
}
