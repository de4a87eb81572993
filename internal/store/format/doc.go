// Package format defines the byte layout of a stream store's files: segments and their frames (see frame.go), index
// pages, the header and checksum of checkpoints, and the encryption of all of them. It also defines the encoding of
// the changes that a leader sends to the other replicas.
//
// The package only encodes and decodes. Files, locks and the state of a stream are handled by package file.
package format
