//go:build !unix

package server

import "os"

// extraSignalHandlers maps the handled signals other than SIGINT and SIGTERM to their handlers. It is empty on non-Unix
// systems.
var extraSignalHandlers map[os.Signal]func(*Server)
