// Package cluster is this server's part in the state that servers with streams share: the list of
// all streams (jetstream/internal/meta), replicated as a group of jetstream/internal/raft.
//
//	driver.go   runs the groups: gives them a clock, a disk and a network
//	wire.go     how their frames travel, and how much of them may be under way
//	member.go   what each server announces about itself, each second
//	founding.go which server begins the list when there is none
//	site.go     the list: opening, joining, changing and leaving it
//	membership.go which servers vote in the meta group; removal and renaming
//
// # How a list begins
//
// Each server is told how many servers to expect (Options.Size). Servers without a list choose a
// founder, the first by name of those that hear each other. Once a majority has chosen it, it
// founds the list and adds the others. A list may not be used before a majority of all servers
// belongs to it, and each server belongs to one list only: so two lists are never in use, however
// slowly servers start. A list that never comes into use is abandoned.
package cluster
