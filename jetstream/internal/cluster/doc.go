// Package cluster makes this server a node of a JetStream cluster. It drives the server's Raft groups
// (jetstream/internal/raft), and bootstraps and changes the meta group (jetstream/internal/meta), which assigns
// streams to servers.
//
//	node.go        opens and closes the node, and proposes changes to the meta group
//	driver.go      runs the groups: gives them a clock, a disk and a network
//	wire.go        the messages that carry the groups' frames, and flow control
//	outbox.go      the messages that wait for the end of a round of work
//	helpers.go     the goroutines that run many streams after a round of work
//	peer.go        the announcement that each server sends about itself, each second
//	bootstrap.go   which server bootstraps the meta group, and when a server leaves a meta group
//	maintain.go    the periodic work on the meta group
//	membership.go  which servers vote in the meta group; removal (renaming is in rename.go)
//	registrar.go   assigns and unassigns streams through the meta leader
//	placer.go      chooses the servers for a stream
//
// A server is called "present" while its announcements keep arriving and it is not shutting down.
//
// # Bootstrap
//
// Each server is told how many servers to expect (see Options). Servers without a meta group choose a bootstrap
// server: of the servers that are present, the one whose name sorts first. Once a majority has chosen that server, it
// creates the meta group and adds the others. A meta group comes "into use" (it accepts assignments) only once a
// majority of all servers belongs to it, and each server belongs to only one meta group. So at most one meta group is
// in use, no matter how slowly the servers start. A meta group that never comes into use is abandoned.
package cluster
