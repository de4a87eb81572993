package server

import "runtime/debug"

// module is the path under which the program's build information knows midge.
const module = "github.com/midge-nats/midge"

// build is midge's own version, set by the linker (make does so):
//
//	go build -ldflags '-X github.com/midge-nats/midge/server.build=v1.0.0' ./cmd/midge
var build string

// Build returns midge's own version, a tag or a commit: the one set by the linker, else
// the one in the build information, also of a program that embeds the server. Version
// is that of the protocol.
func Build() string {
	if build != "" {
		return build
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		if v := moduleVersion(info); v != "" {
			return v
		}
		if v := commit(info); v != "" {
			return v
		}
	}
	return "unknown"
}

// moduleVersion returns the version of midge as a module, "" if it was built in a directory without version
// control.
func moduleVersion(info *debug.BuildInfo) string {
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == module && m.Version != "(devel)" {
			return m.Version
		}
	}
	return ""
}

// commit returns the commit that midge was built from, "" if it is not known or the
// program is another one.
func commit(info *debug.BuildInfo) string {
	if info.Main.Path != module {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 7 {
			return s.Value[:7]
		}
	}
	return ""
}

// revision returns the commit for the log, which shows one as nats-server does.
func revision() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		if c := commit(info); c != "" {
			return c
		}
	}
	return "not set"
}
