package resident

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ReleaseExecutablePages removes the executable's code and constants from the resident set. Linux maps at least 64 KiB of a
// file around each page that is touched, so code that runs once at startup leaves most of the executable resident.
//
// The pages stay in the page cache, and a minor fault maps them again when they are needed. MADV_PAGEOUT would free them,
// but then the first message to take a new code path would wait for the disk.
//
// Errors are ignored, because their only effect is that the pages stay resident.
func ReleaseExecutablePages() {
	if !isLoadedUnchanged() {
		return
	}
	if code, _, _, ok := runtime.Caller(0); ok {
		releaseFileMappedAt(code)
	}
}

// isLoadedUnchanged reports whether the executable runs without a dynamic loader. A loader writes addresses to pages that it
// then makes read-only. Losing those would crash the process, so this does not rely on /proc, which sandboxes only emulate.
func isLoadedUnchanged() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "0"}) &&
		slices.Contains(info.Settings, debug.BuildSetting{Key: "-buildmode", Value: "exe"})
}

// releaseFileMappedAt releases the pages of all clean mappings of the file that is mapped at address.
func releaseFileMappedAt(address uintptr) {
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return
	}
	mappings := parseMappings(string(smaps))
	i := slices.IndexFunc(mappings, func(m mapping) bool { return m.start <= address && address < m.end })
	if i < 0 {
		return
	}
	for _, m := range mappings {
		if m.device == mappings[i].device && m.inode == mappings[i].inode && m.isClean() {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED) // fails if they are locked
		}
	}
}

// mapping is one entry of /proc/self/smaps. [proc_pid_smaps(5)]
type mapping struct {
	start, end          uintptr
	permissions, device string
	inode               uint64 // 0 if no file is mapped
	anonymous, swapped  string // sizes of the modified pages in memory and in swap, such as "4 kB"
}

// isClean reports whether all pages of m can be read from its file again. Even a read-only mapping has modified pages if a
// debugger or a uprobe has set a breakpoint in it.
func (m *mapping) isClean() bool {
	return m.inode != 0 && !strings.Contains(m.permissions, "w") && m.anonymous == "0 kB" && m.swapped == "0 kB"
}

// parseMappings parses the text of /proc/self/smaps. It returns nil if the format is not as expected.
func parseMappings(smaps string) (mappings []mapping) {
	for line := range strings.Lines(smaps) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case !strings.HasSuffix(key, ":"):
			var m mapping
			var offset uint64
			_, err := fmt.Sscanf(line, "%x-%x %s %x %s %d", &m.start, &m.end, &m.permissions, &offset, &m.device, &m.inode)
			if err != nil {
				return nil
			}
			mappings = append(mappings, m)
		case len(mappings) == 0:
			return nil
		case key == "Anonymous:":
			mappings[len(mappings)-1].anonymous = strings.TrimSpace(value)
		case key == "Swap:":
			mappings[len(mappings)-1].swapped = strings.TrimSpace(value)
		}
	}
	return mappings
}
