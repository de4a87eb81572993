package server

import (
	"runtime/debug"
	"testing"
)

// midge's own version is the value set by the linker or, failing that, comes from the Go build information. This works
// both when midge is the main module and when another program embeds it.
func TestBuild(t *testing.T) {
	program := func(version, revision string) *debug.BuildInfo {
		return &debug.BuildInfo{
			Main:     debug.Module{Path: modulePath, Version: version},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: revision}},
		}
	}
	embedding := &debug.BuildInfo{
		Main:     debug.Module{Path: "example.org/app", Version: "v9.9.9"},
		Deps:     []*debug.Module{{Path: "example.org/other", Version: "v3.0.0"}, {Path: modulePath, Version: "v1.2.3"}},
		Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "fedcba9876543210"}}, // the embedding program's commit
	}
	for _, c := range []struct {
		name            string
		info            *debug.BuildInfo
		version, commit string
	}{
		{"a tag", program("v1.0.0", "0123456789abcdef"), "v1.0.0", "0123456"},
		{"no tag", program("(devel)", "0123456789abcdef"), "", "0123456"},
		{"no version control", program("(devel)", ""), "", ""},
		{"embedded", embedding, "v1.2.3", ""},
	} {
		if v, r := moduleVersion(c.info), shortCommit(c.info); v != c.version || r != c.commit {
			t.Errorf("%s: version %q, commit %q, want %q, %q", c.name, v, r, c.version, c.commit)
		}
	}

	defer func(was string) { build = was }(build)
	build = ""
	if Build() == "" {
		t.Error("no build at all")
	}
	build = "v7"
	if Build() != "v7" {
		t.Errorf("Build() = %q, want what the linker was told", Build())
	}
}
