// Package explain determines whether a message published to a subject would be delivered and to whom. If it would not
// be delivered, the package names the rule that prevents it.
//
// The package works from a configuration and, for a running server, also from the server's subscriptions. It publishes
// nothing. Instead it applies the same rules as a server, in the same order, in each account that the message enters:
// first limits, then the account's mapping, then permissions, then interest and imports.
//
// A running server also asks the servers behind its links, each of which explains its own part in a [Visit]. It asks
// those that have announced no interest too, because the rules of a link hide subscriptions as well as stopping
// messages.
package explain
