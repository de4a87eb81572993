// Package conflang parses the NATS configuration language. It turns a file, with its includes and variables, into a
// tree of values annotated with their positions in the file. Package conf interprets that tree.
package conflang
