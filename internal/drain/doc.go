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
// On a spoke whose hub stops or is lost, the clients stay, and are paused until it has the next hub (spoke.go).
//
// The package also renews the pulls that a consumer has lost while their client stays (pulls.go).
// docs/reference/client-statuses.md has the table of who answers a lost request.
//
// Lock order: the locks of this package come before those of core. None is taken while another is held.
package drain
