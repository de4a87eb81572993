// Package conf defines a server's configuration: the options that a file or an embedding program sets, their
// validation, and the rules for which options a reload may change.
//
// The package deals in plain data: it opens no sockets and does not depend on the running parts of the server.
// Package conf/internal/conflang parses a file into a tree of values with their positions, and the decode_*.go files,
// one per configuration block, turn that tree into [Options]. All problems in a file are reported together, each with
// its file, line and column.
package conf
