// Package cluster is this server as a node of a JetStream cluster. It drives the server's Raft groups
// (jetstream/internal/raft), and bootstraps and changes the meta group (jetstream/internal/meta), which
// assigns streams to servers.
//
//	node.go        opens and closes the node, and proposes changes to the meta group
//	driver.go      runs the groups: gives them a clock, a disk and a network
//	wire.go        the messages that carry their frames, and flow control
//	peer.go        what each server announces about itself, each second
//	bootstrap.go   which server bootstraps the meta group, and when a server leaves one
//	maintain.go    the periodic work on the meta group
//	membership.go  which servers vote in the meta group; removal (renaming is in rename.go)
//	registrar.go   assigns and unassigns streams through the meta leader
//	placer.go      chooses the servers for a stream
//
// # Bootstrap
//
// Each server is told how many servers to expect (Options.Size). Servers without a meta group choose a
// bootstrap server, the first by name of those that hear each other. Once a majority has chosen it, it
// creates the meta group and adds the others. A meta group may not be used before a majority of all
// servers belongs to it, and each server belongs to only one: so two are never in use, however slowly
// servers start. A meta group that never comes into use is abandoned.
package cluster
