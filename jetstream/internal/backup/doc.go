// Package backup writes and reads the snapshots of streams that users keep. [J-120]
// [J-121]
//
// Write makes an archive of a stream, Read takes one apart, whichever server has
// written it. A Sender and a Receiver are the writer and the reader on the way
// between the server and its client, who gets an archive in chunks and sends it back
// the same way.
//
// The package knows messages, positions and configurations, and nothing of the
// streams of a server: what is done with an archive's contents is up to its caller.
package backup
