package resident

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"
)

// A page that was modified and then made read-only, like code with a breakpoint, keeps its content.
func TestModifiedPagesAreKept(t *testing.T) {
	name := filepath.Join(t.TempDir(), "an executable")
	if err := os.WriteFile(name, []byte("original"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	page, err := unix.Mmap(int(file.Fd()), 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(page) }() // the test is over
	copy(page, "modified")
	if err := unix.Mprotect(page, unix.PROT_READ); err != nil {
		t.Fatal(err)
	}
	releaseFileMappedAt(reflect.ValueOf(page).Pointer())
	if !bytes.HasPrefix(page, []byte("modified")) {
		t.Errorf("the page holds %.8q, want the modified content", page)
	}
}

func TestWhichMappingsAreClean(t *testing.T) {
	const code, unmodified = "00400000-00500000 r-xp 00000000 fe:00 12 /opt/my midge (deleted)\n", "Anonymous:  0 kB\nSwap:  0 kB\n"
	for _, c := range []struct {
		name, smaps string
		want        bool
	}{
		{"code", code + unmodified, true},
		{"breakpoint", code + "Anonymous:  4 kB\nSwap:  0 kB\n", false},
		{"breakpoint in swap", code + "Anonymous:  0 kB\nSwap:  4 kB\n", false},
		{"no sizes", code, false},
		{"writable", "00400000-00500000 rw-p 00000000 fe:00 12 /midge\n" + unmodified, false},
		{"no file", "00400000-00500000 r-xp 00000000 00:00 0\n" + unmodified, false},
		{"no header", unmodified, false},
		{"unknown header", code + "other text\n" + unmodified, false},
	} {
		mappings := parseMappings(c.smaps)
		if got := len(mappings) > 0 && mappings[0].isClean(); got != c.want {
			t.Errorf("%s: clean is %v, want %v", c.name, got, c.want)
		}
	}
}
