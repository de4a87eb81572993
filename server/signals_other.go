//go:build !unix

package server

import "os"

// moreSignals maps the handled signals other than SIGINT and SIGTERM to their handlers. It is empty on non-Unix
// systems.
var moreSignals map[os.Signal]func(*Server)
