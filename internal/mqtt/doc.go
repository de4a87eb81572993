// Package mqtt implements MQTT 3.1, 3.1.1 and 5.0 on top of core. An MQTT client is a client of an account: its topics
// are subjects, and its filters are subscriptions. [mqtt.md]
//
// The package is a part of the server, and its API is not stable. To embed midge in a program, use package server.
//
// Sessions, their messages of QoS 1 and 2, and retained messages live in streams of the account, in the format of
// nats-server. The package reaches those streams only through messages and the JetStream API, so they may be on any
// server. Without JetStream, a session lives in its connection, and holds publishers back when it is busy.
//
// # The path of a message
//
//	publish.go    a PUBLISH becomes a message of core; store.go sends its copies to the streams
//	write.go      a copy that a stream has not answered is sent again
//	ack.go        the PUBACK or PUBREC waits for the responses of the streams
//	deliver.go    a message of core becomes a PUBLISH; consumer.go does the same for a stored copy
//	window.go     messages of QoS 1 and 2 wait for a packet identifier, and then for the client's acknowledgement
//
// # Concurrency
//
// A connection's read loop processes its packets, and may block on the JetStream API. Deliveries and the responses of
// streams arrive on other goroutines, which take Conn.mu and never block. Nothing is published while a mutex of this
// package other than Conn.sessionMu or Conn.renewalMu is held, because the message could be delivered to the same
// connection.
package mqtt
