package server

import "runtime/debug"

// modulePath is midge's module path, as it appears in a program's build information.
const modulePath = "github.com/midge-nats/midge"

// build is midge's own version. The Makefile reads this line to name the packages and the image. It is a variable so
// that "make build VERSION=..." can replace it through the linker.
var build = "0.7.0"

// Build returns midge's own version, such as "0.7.0". The constant Version, in contrast, is the nats-server version
// whose protocol midge implements.
func Build() string { return build }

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
