// Package drain closes the clients of a stopping server so that they lose as little as possible. [C-26] [C-27] [C-28]
//
// A client cannot be told to stop writing. It learns of the close by reading, and libraries discard what they have
// buffered by then. So the server first removes the reasons for which a client writes, and then closes at a moment when
// the client is quiet. Each client has a goroutine for these steps (client.go):
//
//  1. Withdraw its queue subscriptions, if their groups have other members (queues.go).
//  2. Wait until the requests that it has sent or received so far have their responses, and for a quiet moment.
//  3. Take its pulls back, withdraw the subscriptions to which consumers deliver, and wait for the deliveries under way
//     (pulls.go). New pulls are held.
//  4. Divert the inboxes of its requests: their messages go to the other servers from now on (inboxes.go).
//  5. Withdraw its other subscriptions, wait for the messages under way, and close the writing half.
//  6. Publish what still arrives. When the client has subscribed on another server, hand its pulls over to that one.
//     If it does not return in time, leave them with their consumers.
//
// The server on which the client subscribes again delivers what it has kept, to that subscription alone (keeper.go). No
// subject or reply subject is changed, and no message is published twice.
//
// Some losses remain:
//
//   - A kept response is dropped if another message may have overtaken it, if somebody else subscribes to exactly its
//     subject, if a consumer or a stream import delivers to the inbox, or if the client moves to another cluster.
//   - A response through a service import is lost if it comes after the stop, and a request that arrives after the
//     close gets no "no responders".
//   - A client that never pauses loses what it sends after its last PONG, which its next messages could overtake.
//   - Libraries discard what they write at the instant of the close. With TLS 1.2, nats.go also discards what it reads
//     together with the end of the connection.
//   - A push consumer's delivery that is crossing two links is lost, and repeated after the ack wait.
//
// On a spoke whose hub stops or is lost, the clients stay, and are paused until it has the next hub (spoke.go).
//
// The package also renews the pulls that a consumer has lost while their client stays (pulls.go).
// Only the client's server renews a pull. A loss is noticed by the JetStream server where the request entered the
// cluster, by the stream's next leader, or by a spoke that loses its hub. If the client's server itself fails, its
// pulls go on with the leader's counts, and its other requests time out.
//
// A server cannot count a pull whose inbox is a queue subscription or belongs to another connection, or whose reply
// subject is in use for two consumers. The client then gets the status.
//
// Lock order: the locks of this package come before those of core. None is taken while another is held.
package drain
