// Package conf is the configuration: the options that a file or a program sets, their
// validation, and what a reload may change.
//
// It is plain data: nothing here opens a socket or knows another part of the server. A
// file becomes a tree of values with their places (conf/internal/conflang), the tree becomes
// [Options] (decode_*.go, one block each), and whatever is wrong is reported with file,
// line and column, all of it at once.
package conf
