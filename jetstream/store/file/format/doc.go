// Package format defines the files of a stream's store, byte by byte: segments and their frames (see
// frame.go), index pages, the envelope of checkpoints, and the encryption of all of them. It also defines
// the changes that a leader sends to the other replicas.
//
// It consists of functions from bytes to values and back. It knows no file, no lock and no
// state of a stream: package file does.
package format
