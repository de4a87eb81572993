// Package drain closes the clients of a stopping server so that they lose as little as possible. [C-26] [C-27] [C-28]
//
// A client cannot be told to stop writing. It learns of the close by reading, and libraries discard what they have buffered by then.
// So the server first removes the reasons for which a client writes, and then closes at a moment when the client is quiet. Each
// client has a goroutine for these steps (client.go):
//
//  1. Withdraw its queue subscriptions, if their groups have other members (queues.go).
//  2. From now on, give each request a reply subject of this server (relay.go). Wait until the earlier requests that it has sent or
//     received have their responses, and for a quiet moment.
//  3. End its pulls, withdraw the subscriptions to which consumers deliver, and wait for the deliveries under way (pulls.go).
//     New pulls are not published.
//  4. From now on, hold the responses.
//  5. Withdraw all its subscriptions, wait for the messages under way, and close the writing half.
//  6. Publish what still arrives. When the client has subscribed on another server, pass on the held responses, and end the new pulls.
//
// The client's subscriptions are withdrawn before it can renew them elsewhere, so no message reaches it on both ways.
//
// On a spoke whose hub stops or is lost, the clients stay, and are paused until it has the next hub (spoke.go).
//
// Lock order: Drainer.mu and relay.mu come before the locks of core. Neither is taken while the other is held.
package drain
