package server

import "runtime/debug"

// modulePath is midge's module path, as it appears in a program's build information.
const modulePath = "github.com/midge-nats/midge"

// build is midge's own version. The Makefile sets it through the linker:
//
//	go build -ldflags '-X github.com/midge-nats/midge/server.build=v1.0.0' ./cmd/midge
var build string

// Build returns midge's own version, as a tag or a commit. It is the value set by the linker or, failing that, the
// value in the Go build information, which also works in a program that embeds the server. The constant Version, in
// contrast, is the nats-server version whose protocol midge implements.
func Build() string {
	if build != "" {
		return build
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		if v := moduleVersion(info); v != "" {
			return v
		}
		if v := shortCommit(info); v != "" {
			return v
		}
	}
	return "unknown"
}

// moduleVersion returns the version of the midge module, or "" if midge was built in a directory without version
// control.
func moduleVersion(info *debug.BuildInfo) string {
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == modulePath && m.Version != "(devel)" {
			return m.Version
		}
	}
	return ""
}

// shortCommit returns the abbreviated commit that midge was built from. It returns "" if the commit is unknown, or if
// midge is embedded in another module's program.
func shortCommit(info *debug.BuildInfo) string {
	if info.Main.Path != modulePath {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 7 {
			return s.Value[:7]
		}
	}
	return ""
}

// revision returns the commit that midge was built from, or "not set" if it is unknown. It appears in the "Git:" line
// of the startup log, as in nats-server.
func revision() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		if c := shortCommit(info); c != "" {
			return c
		}
	}
	return "not set"
}
