package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestFindsCrossBuildErrors(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":       {Data: []byte("module p\n")},
		"p.go":         {Data: []byte("package p\nimport \"math\"\nfunc f() int { return math.MaxInt64 }\n")},
		"p_windows.go": {Data: []byte("package p\nvar _ = missing\n")},
	}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ os, arch, want string }{
		{"linux", "amd64", ""},
		{"linux", "386", "overflows"},
		{"windows", "amd64", "undefined: missing"},
	} {
		t.Setenv("GOOS", c.os)
		if err := check(dir, c.arch, "."); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s/%s: got %v, want %q", c.os, c.arch, err, c.want)
		}
	}
}
