// Package backup writes and reads the snapshots of streams that users keep. [J-120]
// [J-121]
//
// Write creates an archive of a stream, and Read parses one, whichever server has written it. Sender and
// Receiver are the io.Writer and io.Reader between the server and its client, which receives an archive in
// chunks and sends it back the same way.
//
// The package knows messages, positions and configurations, and nothing of the
// streams of a server: what is done with an archive's contents is up to its caller.
package backup
