// Package rescue plans the rescue of Raft groups that have lost their majority. From the servers' responses to RAFTZ it
// finds the groups that cannot elect a leader, and the replica from which each continues. It does no I/O.
package rescue
