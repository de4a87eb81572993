// Package catalog owns the streams on this server. It alone creates, opens, closes and removes them.
//
// A Catalog holds the streams of one account, with one entry for each name. Only a Change may alter an entry, and a
// name has one Change at a time. Requests make their own changes, such as Change.Create. All others are steps that
// reconcile.NextStep chooses from the entry and the stream's assignment: at startup, after a failure, and when the
// assignment changes.
//
//	server, startup      what all catalogs share, and the phases in which a clustered server starts to serve
//	catalog, entry       the entries, their states, and Change
//	index                totals and indexes over the entries
//	accountdir           the choice of an account's directory
//	open, close          the only code that opens and closes a stream
//	discard              the removal of a stream's files
//	scan                 directories become entries
//	observe, act         the input of reconcile.NextStep, and its steps
//	create, restore      the changes that requests make
//	assign, group        a stream's assignment, and its Raft group
//	offline, leftovers   streams that are not served, and the files of deleted streams
//	orphans, migrated    replicas that have lost their assignment, or come from a nats-server cluster
package catalog
