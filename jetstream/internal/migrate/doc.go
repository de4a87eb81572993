// Package takeover copies streams that others have stored into midge's: those in the
// files of a nats-server, before the server serves any, and those in backups.
package migrate
