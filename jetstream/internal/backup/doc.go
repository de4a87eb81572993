// Package backup writes and reads the archives of the STREAM.SNAPSHOT and STREAM.RESTORE API, which users keep as
// backups of their streams. [J-120] [J-121]
//
// Write creates an archive of a stream, and Read parses an archive written by midge or by nats-server. An archive
// travels between server and client in chunks: Sender is the io.Writer that sends the chunks to a client, and
// Receiver is the io.Reader that receives them from a client.
//
// The package deals only with messages, consumer states and configurations, not with a server's running streams. The
// caller decides what to do with an archive's contents.
package backup
