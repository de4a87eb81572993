// Package proxy gives each API request of a cluster one executor. [JC-21]
//
// The first JetStream server that sees a request is its Proxy. It gives the request an ID, and sends an Attempt to the
// one server that should execute it. That server's Executor replies with a Result. If the server refuses or stays
// silent, the proxy asks all servers who is responsible, and sends the next attempt there, with the same ID.
//
// Three checks keep a request from taking effect twice, however late an attempt arrives:
//
//   - An attempt has a View, which names one stream. It is not executed on another stream of the same name.
//   - An Executor remembers the attempts that it has received.
//   - A Raft group records the ID in the log entry of the change, and keeps the records in its Sessions.
package proxy
