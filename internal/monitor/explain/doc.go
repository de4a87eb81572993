// Package explain determines whether a message published to a subject would be delivered, to whom, and if not
// which rule decides.
//
// It uses a configuration, and for a running server also its subscriptions. It
// publishes nothing: it applies the same rules in the same order as a server, limits
// and permissions first, then the account's mapping, then interest and imports, in
// each account that the message enters.
package explain
